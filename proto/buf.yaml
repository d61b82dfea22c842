# The names come from etcd, so buf's naming rules do not apply.
version: v2
