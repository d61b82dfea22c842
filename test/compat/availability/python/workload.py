"""Runs the workload of workload.ts on a plain grpcio channel, which retries nothing. The package etcd3 supplies only the stubs."""

import itertools
import json
import sys
import threading
import time

import grpc
from etcd3 import etcdrpc

settings = json.loads(sys.argv[1])
timeout = settings["timeoutMs"] / 1000
reopen_seconds = 0.5
origin = time.time() - time.monotonic()
stopped = threading.Event()
output = threading.Lock()


def now_ms():
    return 1000 * (origin + time.monotonic())


def spawn(target, *args):
    thread = threading.Thread(target=target, args=args, daemon=True)
    thread.start()
    return thread


class Worker:
    def __init__(self, key, number):
        # A channel uses the first address that accepts it, so each client starts with another one.
        addresses = [url.removeprefix("http://") for url in settings["endpoints"]]
        first = number % len(addresses)
        target = "ipv4:" + ",".join(addresses[first:] + addresses[:first])
        self.channel = grpc.insecure_channel(target, [("grpc.use_local_subchannel_pool", 1)])
        self.kv = etcdrpc.KVStub(self.channel)
        self.leases = etcdrpc.LeaseStub(self.channel)
        self.key = key

    def report(self, kind, **fields):
        with output:
            print(json.dumps({**fields, "kind": kind, "key": self.key, "endMs": now_ms()}), flush=True)

    def call(self, kind, send, fields):
        fields["startMs"] = now_ms()
        try:
            send(fields)
        except grpc.RpcError as error:
            fields["error"] = f"{error.code().name}: {error.details()}"
        self.report(kind, **fields)

    def put(self, fields):
        self.kv.Put(etcdrpc.PutRequest(key=self.key.encode(), value=fields["value"].encode()), timeout)

    def get(self, fields):
        for kv in self.kv.Range(etcdrpc.RangeRequest(key=self.key.encode()), timeout).kvs:
            fields["seen"] = {"value": kv.value.decode(), "version": kv.version}

    def lock(self, _fields):
        lease = self.leases.LeaseGrant(etcdrpc.LeaseGrantRequest(TTL=settings["ttlSeconds"]), timeout).ID
        spawn(self.renew, lease)
        self.kv.Put(etcdrpc.PutRequest(key=f"{self.key}/lock".encode(), lease=lease), timeout)

    def renew(self, lease):
        period = settings["ttlSeconds"] / 3
        while True:
            try:
                next(self.leases.LeaseKeepAlive(iter([etcdrpc.LeaseKeepAliveRequest(ID=lease)]), period))
                time.sleep(period)
            except grpc.RpcError:
                time.sleep(reopen_seconds)

    def watch(self):
        revision = 0
        while True:
            create = etcdrpc.WatchCreateRequest(key=self.key.encode(), start_revision=revision + 1)
            try:
                for response in etcdrpc.WatchStub(self.channel).Watch(iter([etcdrpc.WatchRequest(create_request=create)])):
                    for event in response.events:
                        revision = event.kv.mod_revision
                        self.report("event", revision=revision)
            except grpc.RpcError:
                pass
            time.sleep(reopen_seconds)

    def run(self):
        spawn(self.watch)
        calls = [spawn(self.call, "lock", self.lock, {})]

        for count in itertools.count():
            call = ("put", self.put, {"value": str(count)}) if count % 4 < 2 else ("get", self.get, {})
            calls.append(spawn(self.call, *call))
            if stopped.wait(settings["intervalMs"] / 1000):
                break

        for thread in calls:
            thread.join()
        self.report("done")


for number, line in enumerate(sys.stdin):
    if line.strip() == "stop":
        stopped.set()
    else:
        spawn(Worker(line.strip(), number).run)
