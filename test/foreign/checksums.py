"""boto3 and awscrt judge the checksums. Usage: checksums.py write|read BUCKET stored|dropped

`read` checks the objects that `write` leaves. With `dropped`, the store must verify each checksum and keep none.
The expected values come from hashlib and the xxhash package, which share no code with the gateway.
"""

import base64
import hashlib
import io
import os
import random
import sys

import boto3
import urllib3
import xxhash
from botocore.config import Config
from botocore.exceptions import ClientError

HASHES = {
    "SHA512": hashlib.sha512,
    "MD5": hashlib.md5,
    "XXHASH64": xxhash.xxh64,
    "XXHASH3": xxhash.xxh3_64,
    "XXHASH128": xxhash.xxh3_128,
}
step, BUCKET, mode = sys.argv[1:]
DATA = random.Random(1).randbytes((5 << 20) + 1000)
PARTS = [DATA[: 5 << 20], DATA[5 << 20 :]]
# XXH3 has separate code for short and long input, and a large body is hashed on a thread.
SIZES = [0, 3, 200, 70_001, 1_100_000]
config = Config(signature_version="s3v4", retries={"total_max_attempts": 1}, s3={"addressing_style": "path"})
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"], config=config)
http = urllib3.PoolManager(ca_certs=os.environ.get("AWS_CA_BUNDLE"))


def same(got, wanted):
    assert got == wanted, f"{got!r:.200} is not {wanted!r:.200}"


def refused(code, call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return same(error.response["Error"]["Code"], code)
    raise AssertionError(f"{call.__name__} was accepted")


def kept(value):
    return value if mode == "stored" else None


class Judge:
    def __init__(self, algorithm):
        self.algorithm = algorithm
        self.field = f"Checksum{algorithm}"
        self.wrong = {self.field: self.sum(b"other")}
        self.composite = self.sum(b"".join(HASHES[algorithm](part).digest() for part in PARTS)) + "-2"

    def sum(self, data):
        return base64.b64encode(HASHES[self.algorithm](data).digest()).decode()

    def at(self, name):
        return {"Bucket": BUCKET, "Key": f"{self.algorithm}/{name}"}

    def body(self, data):
        """Over HTTPS, boto3 computes the checksum and sends it in a trailer. It cannot do that for MD5."""
        checksum = {self.field: self.sum(data)} if self.algorithm == "MD5" else {"ChecksumAlgorithm": self.algorithm}
        return {"Body": data, **checksum}

    def post(self, value):
        fields = {"x-amz-checksum-algorithm": self.algorithm, f"x-amz-checksum-{self.algorithm.lower()}": value}
        conditions = [{name: text} for name, text in fields.items()]
        form = s3.generate_presigned_post(**self.at("form"), Fields=fields, Conditions=conditions)
        return http.request("POST", form["url"], fields={**form["fields"], "file": ("f", b"text")}).status

    def write(self):
        for size in SIZES:
            same(s3.put_object(**self.at(size), **self.body(DATA[:size]))[self.field], self.sum(DATA[:size]))
        s3.put_object(**self.at("encrypted"), Body=b"text", ServerSideEncryption="AES256", **{self.field: self.sum(b"text")})
        refused("BadDigest", s3.put_object, **self.at("encrypted"), Body=b"bad", **self.wrong)
        same([self.post(self.sum(b"other")), self.post(self.sum(b"text"))], [400, 204])
        s3.put_object(**self.at("summed"), Body=b"text")
        copied = s3.copy_object(**self.at("summed"), CopySource=self.at("summed"), ChecksumAlgorithm=self.algorithm)
        same(copied["CopyObjectResult"][self.field], self.sum(b"text"))
        s3.copy_object(**self.at("copy"), CopySource=self.at("encrypted"))
        self.write_parts()
        if self.algorithm == "MD5":
            return
        asked = {"ChecksumAlgorithm": self.algorithm}
        transfer = boto3.s3.transfer.TransferConfig(multipart_threshold=1, preferred_transfer_client="classic")
        managed = self.at("managed")
        customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
        s3.upload_fileobj(io.BytesIO(b"text"), **managed, ExtraArgs={**asked, **customer}, Config=transfer)
        s3.copy(self.at("copy"), **managed, ExtraArgs=asked, Config=transfer)
        s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": managed["Key"]}]}, **asked)

    def write_parts(self):
        asked = {**self.at("parts"), "ChecksumAlgorithm": self.algorithm, "ServerSideEncryption": "AES256"}
        refused("InvalidRequest", s3.create_multipart_upload, **asked, ChecksumType="FULL_OBJECT")
        upload = {**self.at("parts"), "UploadId": s3.create_multipart_upload(**asked)["UploadId"]}
        refused("BadDigest", s3.upload_part, **upload, PartNumber=1, Body=b"bad", **self.wrong)
        listed = []
        for number, data in enumerate(PARTS, 1):
            part = s3.upload_part(**upload, PartNumber=number, **self.body(data))
            listed.append({"PartNumber": number, "ETag": part["ETag"], self.field: part[self.field]})
        same([part.get(self.field) for part in s3.list_parts(**upload)["Parts"]], [kept(self.sum(one)) for one in PARTS])
        same(s3.list_multipart_uploads(Bucket=BUCKET)["Uploads"][0].get("ChecksumAlgorithm"), kept(self.algorithm))
        upload.update(MultipartUpload={"Parts": listed}, ChecksumType="COMPOSITE")
        refused("BadDigest", s3.complete_multipart_upload, **upload, **self.wrong)
        same(s3.complete_multipart_upload(**upload, **{self.field: self.composite}).get(self.field), kept(self.composite))

    def read(self):
        listing = {one["Key"]: one for one in s3.list_objects_v2(Bucket=BUCKET)["Contents"]}
        texts = dict.fromkeys(["encrypted", "form", "summed", "copy"], b"text")
        for name, data in {**{size: DATA[:size] for size in SIZES}, **texts, "parts": DATA}.items():
            at = self.at(name)
            wanted = [self.composite, "COMPOSITE"] if name == "parts" else [self.sum(data), "FULL_OBJECT"]
            got = s3.get_object(**at, ChecksumMode="ENABLED")
            same(got["Body"].read(), data)
            attributes = s3.get_object_attributes(**at, ObjectAttributes=["Checksum"]).get("Checksum", {})
            for answer in [got, s3.head_object(**at, ChecksumMode="ENABLED"), attributes]:
                same([at, answer.get(self.field), answer.get("ChecksumType")], [at, *map(kept, wanted)])
            same(listing[at["Key"]].get("ChecksumAlgorithm"), kept([self.algorithm]))
        last = s3.head_object(**self.at("parts"), PartNumber=2, ChecksumMode="ENABLED")
        same(last.get(self.field), kept(self.sum(PARTS[1])))


for judge in map(Judge, HASHES):
    if step == "write":
        judge.write()
    judge.read()
