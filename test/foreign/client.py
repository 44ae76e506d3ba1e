"""A Python client without generated code. It finds the services by gRPC reflection, then puts and gets a small object.

Usage: python3 client.py META_LEADER_ADDRESS. Needs grpcio and grpcio-reflection. For a secure cluster, set HOLDFAST_CA,
HOLDFAST_ACCESS_KEY and HOLDFAST_SECRET_KEY.
"""

import os
import secrets
import sys

import grpc
from google.protobuf import descriptor_pool, message_factory
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase


def channel_to(address):
    if "HOLDFAST_CA" not in os.environ:
        return grpc.insecure_channel(address)
    with open(os.environ["HOLDFAST_CA"], "rb") as ca:
        return grpc.secure_channel(address, grpc.ssl_channel_credentials(ca.read()))


leader = channel_to(sys.argv[1])
database = ProtoReflectionDescriptorDatabase(leader)
services = list(database.get_services())
assert "holdfast.v1.Meta" in services, services
assert "grpc.health.v1.Health" in services, services


def call(channel, pool, service, name, metadata, fields):
    method = pool.FindServiceByName(service).FindMethodByName(name)
    request = message_factory.GetMessageClass(method.input_type)
    reply = message_factory.GetMessageClass(method.output_type)
    stub = channel.unary_unary(f"/{service}/{name}", request.SerializeToString, reply.FromString)
    return stub(request(**fields), timeout=10, metadata=metadata)


meta_pool = descriptor_pool.DescriptorPool(database)
key = []
if "HOLDFAST_ACCESS_KEY" in os.environ:
    key = [
        ("holdfast-access-key", os.environ["HOLDFAST_ACCESS_KEY"]),
        ("holdfast-secret-key", os.environ["HOLDFAST_SECRET_KEY"]),
    ]


def meta(rpc, **fields):
    return call(leader, meta_pool, "holdfast.v1.Meta", rpc, key, fields)


def storage(target, rpc, **fields):
    """A storage node never gets the access key. The request carries a capability instead."""
    channel = channel_to(target.addresses[0])
    pool = descriptor_pool.DescriptorPool(ProtoReflectionDescriptorDatabase(channel))
    return call(channel, pool, "holdfast.v1.Storage", rpc, [], fields)


def put(bucket, name, data):
    lease = meta("GrantLease", ttl_ms=60_000)
    capabilities = {one.node: one.capability for one in lease.capabilities}
    placed = meta("Place", chunks=1, copies=3, chunk_bytes=len(data))
    replicas = []
    for disk in placed.disks:
        begin = {"id": lease.id, "lease": lease.id, "length": len(data), "disk": disk.disk}
        done = storage(disk, "PutChunk", begin={**begin, "capability": capabilities.get(disk.node, b"")}, data=data)
        replicas.append({"disk": done.disk, "generation": done.generation})
    chunk = {"id": lease.id, "length": len(data), "root": done.root, "replicas": replicas}
    operation = {"bucket": bucket, "key": name, "size": len(data), "chunks": [chunk], "copies": 3, "write": "all"}
    meta("Commit", commit_id=secrets.token_hex(16), lease=lease.id, operations=[{"put": operation}])
    meta("ReleaseLease", id=lease.id)


def get(bucket, name):
    """Reads an object of one chunk. A real client also verifies the checksums (docs/formats/checksums.md)."""
    page = meta("OpenObject", bucket=bucket, key=name, with_chunks=True).first
    disk = page.disks[0]
    return storage(disk, "GetChunk", id=page.chunks[0].id, disk=disk.disk, capability=disk.capability).data


meta("CreateBucket", name="python", commit_id=secrets.token_hex(16))
put("python", "greeting", b"hello from Python")
assert get("python", "greeting") == b"hello from Python"
status = meta("Status")
assert status.cluster_id, status
print("ok", status.verdict)
