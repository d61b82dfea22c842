use etcd_client::Client;

#[tokio::test]
async fn greeting() -> Result<(), etcd_client::Error> {
    let endpoints = std::env::var("ETCD_ENDPOINTS").unwrap();
    let mut etcd = Client::connect(endpoints.split(',').collect::<Vec<_>>(), None).await?;
    etcd.put("greeting", "hello", None).await?;
    let found = etcd.get("greeting", None).await?;
    assert_eq!(found.kvs()[0].value_str()?, "hello");
    Ok(())
}
