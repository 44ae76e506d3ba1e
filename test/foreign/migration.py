"""Fills a store for the tests of `holdfast migrate`, and compares two stores version by version. It knows only boto3."""

import datetime
import gzip
import hashlib
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

MiB = 1024 * 1024


def client(store):
    return boto3.client(
        "s3",
        endpoint_url=store["endpoint"],
        aws_access_key_id=store["accessKeyId"],
        aws_secret_access_key=store["secretAccessKey"],
        region_name="us-east-1",
        verify=store.get("ca"),
        config=Config(
            s3={"addressing_style": "path"},
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
            max_pool_connections=8,
        ),
    )


def multipart(s3, bucket, key, sizes, algorithm=None, **options):
    name = {"Bucket": bucket, "Key": key}
    checksum = {"ChecksumAlgorithm": algorithm} if algorithm else {}
    name["UploadId"] = s3.create_multipart_upload(**name, **checksum, **options)["UploadId"]
    parts = []
    for number, size in enumerate(sizes, 1):
        part = s3.upload_part(**name, **checksum, PartNumber=number, Body=os.urandom(size))
        parts.append({"PartNumber": number, **{k: part[k] for k in ("ETag", f"Checksum{algorithm}") if k in part}})
    s3.complete_multipart_upload(**name, MultipartUpload={"Parts": parts})


def fill_plain(s3, bucket):
    """What every store can hold."""
    s3.create_bucket(Bucket=bucket)
    for key in ["a b+c%d", "dir/file", "dir-2", "dir.txt", "dir0", "grüße/😀", "z"]:
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode(), ContentType="text/plain", Metadata={"of": "test"})
    s3.put_object(Bucket=bucket, Key="empty", Body=b"", ContentType="text/plain")
    s3.put_object(Bucket=bucket, Key="large", Body=os.urandom(5 * MiB + 1), ContentType="video/mp4")
    s3.put_object(
        Bucket=bucket,
        Key="page",
        Body=gzip.compress(b"text" * 100),
        ContentType="text/html",
        ContentEncoding="gzip",
        CacheControl="max-age=60",
        ContentDisposition="inline",
    )
    multipart(s3, bucket, "parts", [5 * MiB, 6 * MiB + 3, 17], ContentType="video/mp4")


def fill_unencrypted(s3, bucket):
    """With versions, tags and settings."""
    fill_plain(s3, bucket)
    name = {"Bucket": bucket}
    s3.put_bucket_versioning(**name, VersioningConfiguration={"Status": "Enabled"})
    for number in range(5):
        s3.put_object(**name, Key="z", Body=str(number).encode(), Tagging=f"number={number}&a%20b=c")
        if number % 2 == 1:
            s3.delete_object(**name, Key="z")
    s3.delete_object(**name, Key="dir0")
    s3.put_object(**name, Key="folder/", Body=b"")
    upload = s3.create_multipart_upload(**name, Key="unfinished")["UploadId"]
    s3.upload_part(**name, Key="unfinished", UploadId=upload, PartNumber=1, Body=b"part")
    multipart(s3, bucket, "one-part", [9])
    s3.put_bucket_tagging(**name, Tagging={"TagSet": [{"Key": "team", "Value": "blue"}]})
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(**name, LifecycleConfiguration={"Rules": [rule]})
    resource = [f"arn:aws:s3:::{bucket}/page"]
    allow = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"], "Resource": resource}
    s3.put_bucket_policy(**name, Policy=json.dumps({"Version": "2012-10-17", "Statement": [allow]}))


def fill_all(s3, bucket):
    """With the features of MinIO."""
    fill_unencrypted(s3, bucket)
    name = {"Bucket": bucket}
    s3.put_object(**name, Key="reduced", Body=b"r", StorageClass="REDUCED_REDUNDANCY")
    s3.put_object(**name, Key="summed", Body=b"s", ChecksumAlgorithm="SHA256")
    s3.put_object(**name, Key="secret", Body=os.urandom(70000), ServerSideEncryption="AES256")
    s3.put_object(**name, Key="kms", Body=os.urandom(100), ServerSideEncryption="aws:kms", SSEKMSKeyId="test-key")
    multipart(s3, bucket, "secret-parts", [5 * MiB, 9], ServerSideEncryption="AES256", Tagging="kind=parts")
    multipart(s3, bucket, "summed-parts", [5 * MiB, 9], "CRC32")


def fill_odd(s3, bucket):
    """Keys that markers get wrong, written in each state of versioning."""
    s3.create_bucket(Bucket=bucket)
    keys = ["100%", "_u", "a b", "a%20b", "a%3A1", "a+b", "a:1", "c\x01", "é&<"]
    for turn, status in enumerate(["Enabled", "Enabled", "Suspended", "Suspended"]):
        for key in keys[turn:]:
            s3.put_object(Bucket=bucket, Key=key, Body=str(turn).encode(), ContentType="text/plain")
        s3.delete_object(Bucket=bucket, Key=keys[2 * turn + 1])
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def fill_escaped(s3, bucket):
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda at: s3.put_object(Bucket=bucket, Key=f"12%3A{at:04}", Body=b""), range(1200)))


def fill_locked(s3, bucket):
    fill_retained(s3, bucket, encrypts=True)


def fill_retained(s3, bucket, encrypts=False):
    name = {"Bucket": bucket}
    s3.create_bucket(**name, ObjectLockEnabledForBucket=True)
    if encrypts:
        default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        s3.put_bucket_encryption(**name, ServerSideEncryptionConfiguration={"Rules": [default]})
    until = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0) + datetime.timedelta(days=3)
    locks = {mode: {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": until} for mode in ("COMPLIANCE", "GOVERNANCE")}
    for key, lock in {**locks, "held": {"ObjectLockLegalHoldStatus": "ON"}, "free": {}}.items():
        s3.put_object(**name, Key=key, Body=key.encode(), ChecksumAlgorithm="CRC32", **lock)
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    s3.put_object_lock_configuration(**name, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})


def optional(call, **name):
    try:
        answer = call(**name)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] in (404, 501):
            return None
        raise
    return {k: v for k, v in answer.items() if k not in ("ResponseMetadata", "MFADelete", "TransitionDefaultMinimumObjectSize")}


SHOWN = """ETag ContentLength ContentType ContentEncoding CacheControl ContentDisposition StorageClass ObjectLockMode
ObjectLockRetainUntilDate ObjectLockLegalHoldStatus ChecksumSHA256 ChecksumCRC32""".split()


def describe_version(s3, bucket, listed):
    name = {"Bucket": bucket, "Key": listed["Key"]}
    if "VersionId" in listed:
        name["VersionId"] = listed["VersionId"]
    got = s3.get_object(**name, ChecksumMode="ENABLED")
    tags = s3.get_object_tagging(**name)["TagSet"] if got.get("TagCount") else []
    return {
        **{field: listed.get(field) for field in ("Key", "VersionId", "IsLatest", "LastModified", "Size")},
        **{field: got.get(field) for field in SHOWN},
        "metadata": {k.lower(): v for k, v in got["Metadata"].items()},
        "encrypted": "ServerSideEncryption" in got,
        "tags": {tag["Key"]: tag["Value"] for tag in tags},
        "sha256": hashlib.sha256(got["Body"].read()).hexdigest(),
    }


def describe(s3, bucket, has_versions):
    pages = list(s3.get_paginator("list_object_versions" if has_versions else "list_objects_v2").paginate(Bucket=bucket))
    listed = [one for page in pages for one in page.get("Versions" if has_versions else "Contents", [])]
    # SeaweedFS lists objects in the order of its directories. The sort is stable, so a key's versions keep theirs.
    listed.sort(key=lambda one: one["Key"])
    with ThreadPoolExecutor(4) as pool:
        rows = list(pool.map(lambda one: describe_version(s3, bucket, one), listed))
    fields = ("Key", "VersionId", "IsLatest", "LastModified")
    rows += [{field: one[field] for field in fields} for page in pages for one in page.get("DeleteMarkers", [])]
    return rows


def settings(s3, bucket):
    policy = optional(s3.get_bucket_policy, Bucket=bucket)
    encryption = optional(s3.get_bucket_encryption, Bucket=bucket)
    calls = [s3.get_bucket_versioning, s3.get_object_lock_configuration, s3.get_bucket_tagging]
    found = [optional(call, Bucket=bucket) for call in [*calls, s3.get_bucket_lifecycle_configuration]]
    # A policy from MinIO gets a Version of its own.
    statements = policy and json.loads(policy["Policy"])["Statement"]
    return [*found, statements, "Rules" in (encryption or {}).get("ServerSideEncryptionConfiguration", {})]


def compare(source, copy, bucket, has_versions):
    there, here = describe(source, bucket, has_versions), describe(copy, bucket, has_versions)
    if has_versions and settings(source, bucket) != settings(copy, bucket):
        sys.exit(f"the settings differ: {settings(source, bucket)} and {settings(copy, bucket)}")
    differing = [{k: (v, b.get(k)) for k, v in a.items() if v != b.get(k) or k == "Key"} for a, b in zip(there, here) if a != b]
    if differing or len(there) != len(here):
        sys.exit(f"{len(there)} and {len(here)} versions; these differ: {differing[:10]}")
    print(f"{len(there)} equal")


action, bucket, *stores = sys.argv[1:]
clients = [client(json.loads(store)) for store in stores]
if action.startswith("compare"):
    compare(*clients, bucket, action == "compare-versions")
else:
    globals()[action.replace("-", "_")](*clients, bucket)
