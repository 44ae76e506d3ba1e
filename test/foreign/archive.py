"""boto3 as the judge of a restore from the archive: `archive.py fill|describe|use ENDPOINT CA`, with the key in AWS_*.

Each name and each body contains "confidential", so that a test can search the store for it.
"""

import datetime
import hashlib
import json
import os
import sys

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

step, endpoint, ca = sys.argv[1:]
config = Config(s3={"addressing_style": "path"}, retries={"total_max_attempts": 1}, proxies={})
s3 = boto3.client("s3", endpoint_url=endpoint, verify=ca, region_name="us-east-1", config=config)

PLAIN, VERSIONS, LOCKED = BUCKETS = [f"confidential-{name}" for name in ("plain", "versions", "locked")]
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
UPLOAD = {"Bucket": PLAIN, "Key": "confidential/open"}
FIRST_PART = b"confidential" * 450_000
SETTINGS = ["versioning", "tagging", "cors", "policy", "lifecycle_configuration", "encryption", "ownership_controls"]


def put(bucket, key, size, **more):
    body = b"".join(b"confidential" + os.urandom(500) for _ in range(size // 512 + 1))[:size]
    s3.put_object(Bucket=bucket, Key=f"confidential/{key}", Body=body, **more)


def fill_settings():
    s3.put_bucket_versioning(Bucket=VERSIONS, VersioningConfiguration={"Status": "Enabled"})
    s3.put_bucket_tagging(Bucket=PLAIN, Tagging={"TagSet": [{"Key": "class", "Value": "confidential"}]})
    s3.put_bucket_cors(Bucket=PLAIN, CORSConfiguration={"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]})
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{PLAIN}/closed/*"}
    s3.put_bucket_policy(Bucket=PLAIN, Policy=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    rule = {"ID": "old", "Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 9}}
    s3.put_bucket_lifecycle_configuration(Bucket=VERSIONS, LifecycleConfiguration={"Rules": [rule]})
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=LOCKED, ServerSideEncryptionConfiguration={"Rules": [default]})


def fill():
    for bucket in BUCKETS:
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == LOCKED)
    fill_settings()
    for size in (0, 1, 1000, 70_000, 20_000_000):
        put(PLAIN, size, size, Metadata={"note": "confidential"}, ContentType="text/x-test", Tagging="a=b")
    put(PLAIN, "süß +%?.txt", 100, ChecksumAlgorithm="SHA256")
    put(PLAIN, "sse-s3", 300_000, ServerSideEncryption="AES256")
    put(PLAIN, "sse-c", 300_000, **CUSTOMER)
    s3.copy_object(Bucket=VERSIONS, Key="confidential/copy", CopySource=f"{PLAIN}/confidential/70000")
    for size in (10, 200_000, 30):
        put(VERSIONS, "history", size)
    s3.delete_object(Bucket=VERSIONS, Key="confidential/history")
    until = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=2)
    put(LOCKED, "retained", 90_000, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    put(LOCKED, "held", 900, ObjectLockLegalHoldStatus="ON")
    upload = s3.create_multipart_upload(**UPLOAD)["UploadId"]
    s3.upload_part(**UPLOAD, UploadId=upload, PartNumber=1, Body=FIRST_PART)


def ask(call, **arguments):
    reply = getattr(s3, call)(**arguments)
    del reply["ResponseMetadata"]
    if "Body" in reply:
        reply["Body"] = hashlib.sha256(reply["Body"].read()).hexdigest()
    return reply


def status_or_reply(call, **arguments):
    try:
        return ask(call, **arguments)
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]


def describe():
    found = {}
    for bucket in BUCKETS:
        for call in [f"get_bucket_{name}" for name in SETTINGS] + ["get_object_lock_configuration"]:
            found[f"{bucket} {call}"] = status_or_reply(call, Bucket=bucket)
        found[bucket] = ask("list_object_versions", Bucket=bucket)
        for version in found[bucket]["Versions"]:
            name = {"Bucket": bucket, "Key": version["Key"], "VersionId": version["VersionId"]}
            key = CUSTOMER if version["Key"].endswith("sse-c") else {}
            found[str(name)] = [ask("get_object", **name, **key, ChecksumMode="ENABLED"), ask("get_object_tagging", **name)]
    [upload] = ask("list_multipart_uploads", Bucket=PLAIN)["Uploads"]
    found["upload"] = [upload, ask("list_parts", **UPLOAD, UploadId=upload["UploadId"])]
    print(json.dumps(found, default=str))


def use():
    """The locks and the policy still refuse, and the open upload can be completed."""
    for version in s3.list_object_versions(Bucket=LOCKED)["Versions"]:
        assert status_or_reply("delete_object", Bucket=LOCKED, Key=version["Key"], VersionId=version["VersionId"]) == 403
    assert status_or_reply("put_object", Bucket=PLAIN, Key="closed/a", Body=b"") == 403
    upload = {**UPLOAD, "UploadId": s3.list_multipart_uploads(Bucket=PLAIN)["Uploads"][0]["UploadId"]}
    s3.upload_part(**upload, PartNumber=2, Body=b"end")
    parts = [{"PartNumber": part["PartNumber"], "ETag": part["ETag"]} for part in s3.list_parts(**upload)["Parts"]]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert s3.get_object(**UPLOAD)["Body"].read() == FIRST_PART + b"end"


{"fill": fill, "describe": describe, "use": use}[step]()
