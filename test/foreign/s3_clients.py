"""Python S3 clients that do their usual job. Usage: python3 s3_clients.py CLIENT BUCKET

The endpoint and the key come from AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
"""

import io
import os
import random
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
KEY = os.environ["AWS_ACCESS_KEY_ID"]
SECRET = os.environ["AWS_SECRET_ACCESS_KEY"]


def with_boto3(bucket):
    """A multipart upload, a ranged download, a multipart copy and a presigned link."""
    import boto3

    s3 = boto3.client("s3", endpoint_url=ENDPOINT)
    data = random.Random(1).randbytes(20_000_000)
    s3.upload_fileobj(io.BytesIO(data), bucket, "large")
    s3.copy({"Bucket": bucket, "Key": "large"}, bucket, "copy")
    back = io.BytesIO()
    s3.download_fileobj(bucket, "copy", back)
    assert back.getvalue() == data
    s3.put_object(Bucket=bucket, Key="a b+c/é", Body=b"small")
    assert [one["Key"] for one in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["a b+c/é", "copy", "large"]
    if ENDPOINT.startswith("http:"):
        link = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "a b+c/é"})
        assert urllib.request.build_opener(urllib.request.ProxyHandler({})).open(link).read() == b"small"


def with_pyarrow(bucket):
    """Writes a partitioned Parquet dataset and reads one partition back."""
    import pyarrow
    import pyarrow.dataset
    import pyarrow.fs

    s3 = pyarrow.fs.S3FileSystem(access_key=KEY, secret_key=SECRET, endpoint_override=ENDPOINT, region="us-east-1")
    table = pyarrow.table({"n": range(30_000), "part": [n % 3 for n in range(30_000)]})
    options = {"filesystem": s3, "format": "parquet"}
    pyarrow.dataset.write_dataset(table, f"{bucket}/set", partitioning=["part"], partitioning_flavor="hive", **options)
    dataset = pyarrow.dataset.dataset(f"{bucket}/set", partitioning="hive", **options)
    found = dataset.to_table(filter=pyarrow.dataset.field("part") == 1)
    assert sorted(found["n"].to_pylist()) == list(range(1, 30_000, 3))


def with_duckdb(bucket):
    """Writes Parquet files and queries them through a glob."""
    import glob

    import duckdb
    import duckdb_extension_httpfs

    db = duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False})
    folder = os.path.dirname(duckdb_extension_httpfs.__file__)
    db.load_extension(glob.glob(f"{folder}/**/httpfs.duckdb_extension", recursive=True)[0])
    db.execute(
        "CREATE SECRET (TYPE s3, KEY_ID ?, SECRET ?, ENDPOINT ?, URL_STYLE 'path', USE_SSL false)",
        [KEY, SECRET, ENDPOINT.removeprefix("http://")],
    )
    for name in ("a", "b"):
        db.execute(f"COPY (SELECT range AS n FROM range(100000)) TO 's3://{bucket}/{name}.parquet'")
    assert db.sql(f"SELECT count(*), max(n) FROM 's3://{bucket}/*.parquet'").fetchall() == [(200_000, 99_999)]


def with_deltalake(bucket):
    """Two writers append to one table. Only conditional puts keep their commits apart."""
    import deltalake
    import pyarrow

    uri = f"s3://{bucket}/table"
    options = {"AWS_ENDPOINT_URL": ENDPOINT, "AWS_ALLOW_HTTP": "true", "conditional_put": "etag"}

    def append(numbers):
        for n in numbers:
            deltalake.write_deltalake(uri, pyarrow.table({"n": [n]}), mode="append", storage_options=options)

    append([0])
    with ThreadPoolExecutor(2) as writers:
        list(writers.map(append, [range(1, 6), range(6, 11)]))
    table = deltalake.DeltaTable(uri, storage_options=options)
    assert table.version() == 10
    assert sorted(table.to_pyarrow_table()["n"].to_pylist()) == list(range(11))


globals()[f"with_{sys.argv[1]}"](sys.argv[2])
print("ok", flush=True)
# Arrow's threads may still be freeing Python's buffers. That aborts an interpreter that shuts down (apache/arrow#34314).
os._exit(0)
