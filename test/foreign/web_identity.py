"""One boto3 client with only AWS_WEB_IDENTITY_TOKEN_FILE works across an expiry. See test/long/s3/sts-clients.test.ts."""

import json
import os
import ssl
import time
import urllib.request

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError


def code_of(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "ok"


session = boto3.Session()
s3, sts = session.client("s3"), session.client("sts")
assert session.get_credentials().method == "assume-role-with-web-identity"
assert sts.get_caller_identity()["Arn"].endswith(":user/ci")
s3.put_object(Bucket="data", Key="boto3", Body=b"before")

first = session.get_credentials().get_frozen_credentials()
fixed = boto3.Session(first.access_key, first.secret_key, first.token).client("s3")
while (code := code_of(fixed.list_objects_v2, Bucket="data")) == "ok":
    time.sleep(0.5)
assert code == "ExpiredToken", code
assert s3.get_object(Bucket="data", Key="boto3")["Body"].read() == b"before"

role = {"RoleArn": os.environ["AWS_ROLE_ARN"], "RoleSessionName": "test"}
try:
    sts.assume_role_with_web_identity(WebIdentityToken="a.b.c", **role)
    raise AssertionError("a bad token was accepted")
except sts.exceptions.InvalidIdentityTokenException:
    pass
assert code_of(sts.assume_role, **role) == "AccessDenied"

policy = json.dumps({"Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}})
stored = boto3.Session(os.environ["STORED_KEY"], os.environ["STORED_SECRET"]).client("sts")
key = stored.assume_role(Policy=policy, PolicyArns=[], **role)["Credentials"]
reader = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"]).client("s3")
assert code_of(reader.get_object, Bucket="data", Key="boto3") == "ok"
assert code_of(reader.delete_object, Bucket="data", Key="boto3") == "AccessDenied"

temporary = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"])
trust = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
for version in ("s3", "s3v4"):
    signer = temporary.client("s3", config=Config(signature_version=version))
    url = signer.generate_presigned_url("get_object", {"Bucket": "data", "Key": "boto3"})
    assert urllib.request.urlopen(url, context=trust).read() == b"before"
