"""Puts and reads objects in the bucket of argv[1] with boto3 and without retries, until stdin ends. Prints a JSON report."""

import hashlib
import json
import sys
import threading
import time

import boto3
from botocore.config import Config

bucket = sys.argv[1]
s3 = boto3.client("s3", config=Config(retries={"total_max_attempts": 1}))
stop = threading.Event()
written, failures, seconds = [], [], []


def body_of(key):
    return hashlib.sha256(key.encode()).digest() * 2048


def put(key):
    s3.put_object(Bucket=bucket, Key=key, Body=body_of(key))
    written.append(key)


def get(key):
    if s3.get_object(Bucket=bucket, Key=key)["Body"].read() != body_of(key):
        raise ValueError("wrong content")


def succeeds(request, key):
    start = time.monotonic()
    try:
        request(key)
        return True
    except Exception as error:
        failures.append(f"{time.strftime('%T')} {request.__name__} {key}: {error!r}")
        return False
    finally:
        seconds.append(time.monotonic() - start)


def work(name):
    while not stop.wait(0.2):
        key = f"load/{name}-{time.monotonic_ns()}"
        if succeeds(put, key):
            succeeds(get, key)


workers = [threading.Thread(target=work, args=(name,)) for name in "ab"]
for worker in workers:
    worker.start()
print("started", flush=True)
sys.stdin.read()
stop.set()
for worker in workers:
    worker.join()
report = {"requests": len(seconds), "longestSeconds": round(max(seconds), 2)}
for key in written:
    succeeds(get, key)
print(json.dumps({**report, "failures": failures[:20]}))
