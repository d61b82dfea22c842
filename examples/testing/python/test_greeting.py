import os
from urllib.parse import urlsplit

import etcd3
import pytest

@pytest.fixture
def etcd():
    address = urlsplit(os.environ["ETCD_ENDPOINTS"])
    with etcd3.client(host=address.hostname, port=address.port) as client:
        yield client
        client.delete_prefix("greeting")

def test_greeting(etcd):
    etcd.put("greeting", "hello")
    assert etcd.get("greeting")[0] == b"hello"
