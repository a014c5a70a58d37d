"""Exercises the S3 API with the current boto3 and its default settings.

A failed step ends the script with a traceback. The access key is in the environment, as always with
boto3.

    boto3_client.py calls URL BUCKET [AUTHORITY]     each kind of call once
    boto3_client.py signed URL BUCKET [AUTHORITY]    only the kinds whose signatures a proxy could break
    boto3_client.py steady URL BUCKET [AUTHORITY]    writes for some seconds, each of which must succeed
    boto3_client.py rules URL BUCKET [AUTHORITY]     says for how many days the bucket keeps its objects
"""

from __future__ import annotations

import hashlib
import io
import random
import ssl
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import boto3  # type: ignore[import,unused-ignore]
from boto3.s3.transfer import TransferConfig  # type: ignore[import,unused-ignore]
from botocore.config import Config  # type: ignore[import,unused-ignore]
from botocore.exceptions import ClientError  # type: ignore[import,unused-ignore]

PART_BYTES = 5 << 20
LARGE_BYTES = 20_000_000
STEADY_S = 6.0
STEADY_THREADS = 8
# More than one page.
MANY = 1_100


def noise(seed: int, size: int) -> bytes:
    """Bytes that depend only on the seed."""
    return random.Random(seed).randbytes(size)


def refusal(call: Callable[..., object], **arguments: object) -> str:
    """The code of the error that the call must end with."""
    try:
        call(**arguments)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    raise AssertionError(f"{arguments} was not refused")


def equal(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"{found!r} instead of {expected!r}")


class Scenario:
    """One server, and one bucket of it."""

    def __init__(self, url: str, bucket: str, authority: str | None) -> None:
        self.bucket = bucket
        self.authority = authority
        self.url = url
        self.s3: Any = boto3.client("s3", endpoint_url=url, verify=authority)

    def put(self, key: str, body: bytes, **more: object) -> str:
        """Returns the ETag."""
        return str(self.s3.put_object(Bucket=self.bucket, Key=key, Body=body, **more)["ETag"])

    def get(self, key: str, **more: object) -> bytes:
        return bytes(self.s3.get_object(Bucket=self.bucket, Key=key, **more)["Body"].read())

    def keys(self, version: str, **more: object) -> list[str]:
        """All keys of a listing, page by page."""
        pages = self.s3.get_paginator(version).paginate(Bucket=self.bucket, **more)
        return [item["Key"] for page in pages for item in page.get("Contents", [])]

    def objects(self) -> None:
        """Bytes, hashes, headers and ranges."""
        for size in (0, 1_000, 300_000):
            body = noise(size, size)
            etag = self.put(
                f"objects/{size}.bin", body, ContentType="image/x-own", Metadata={"site": "garden"}
            )
            equal(etag, f'"{hashlib.md5(body).hexdigest()}"')
            equal(self.get(f"objects/{size}.bin", ChecksumMode="ENABLED"), body)
            head = self.s3.head_object(Bucket=self.bucket, Key=f"objects/{size}.bin")
            headers = (head["ContentLength"], head["ETag"], head["ContentType"], head["Metadata"])
            equal(headers, (size, etag, "image/x-own", {"site": "garden"}))
        equal(self.get("objects/1000.bin", Range="bytes=-10"), noise(1_000, 1_000)[-10:])
        equal(refusal(self.get, key="objects/none"), "NoSuchKey")

    def conditions(self) -> None:
        """A write or a read that happens only if the object is as expected."""
        first = self.put("conditional", b"1", IfNoneMatch="*")
        equal(refusal(self.put, key="conditional", body=b"2", IfNoneMatch="*"), "PreconditionFailed")
        second = self.put("conditional", b"2", IfMatch=first)
        equal(refusal(self.put, key="conditional", body=b"3", IfMatch=first), "PreconditionFailed")
        equal(refusal(self.get, key="conditional", IfNoneMatch=second), "304")
        equal(self.get("conditional", IfMatch=second), b"2")

    def parts(self) -> None:
        """A large file goes up and down in parts, several at a time."""
        body = noise(1, LARGE_BYTES)
        plan = TransferConfig(
            multipart_threshold=PART_BYTES, multipart_chunksize=PART_BYTES, max_concurrency=10
        )
        self.s3.upload_fileobj(io.BytesIO(body), self.bucket, "film.mp4", Config=plan)
        back = io.BytesIO()
        self.s3.download_fileobj(self.bucket, "film.mp4", back, Config=plan)
        if back.getvalue() != body:
            raise AssertionError("the film has other bytes")
        etag = self.s3.head_object(Bucket=self.bucket, Key="film.mp4")["ETag"]
        equal(etag.rpartition("-")[2], '4"')

        target = {"Bucket": self.bucket, "Key": "given up"}
        upload = self.s3.create_multipart_upload(**target)["UploadId"]
        self.s3.upload_part(**target, UploadId=upload, PartNumber=3, Body=b"part")
        listed = self.s3.list_parts(**target, UploadId=upload)["Parts"]
        equal([(part["PartNumber"], part["Size"]) for part in listed], [(3, 4)])
        equal(
            [open["Key"] for open in self.s3.list_multipart_uploads(Bucket=self.bucket)["Uploads"]],
            ["given up"],
        )
        self.s3.abort_multipart_upload(**target, UploadId=upload)
        equal(self.s3.list_multipart_uploads(Bucket=self.bucket).get("Uploads", []), [])

    def presigned_urls(self) -> None:
        """A presigned URL needs no access key."""
        # In the region us-east-1, boto3 presigns URLs with version 2 by default.
        config = Config(signature_version="s3v4")
        signer: Any = boto3.client("s3", endpoint_url=self.url, verify=self.authority, config=config)
        context = ssl.create_default_context(cafile=self.authority) if self.authority else None

        def ask(call: str, body: bytes | None) -> bytes:
            target = {"Bucket": self.bucket, "Key": "by address"}
            url = signer.generate_presigned_url(call, Params=target, ExpiresIn=60)
            request = urllib.request.Request(url, data=body, method="PUT" if body else "GET")
            # Otherwise urllib names a type that was not signed.
            request.add_header("Content-Type", "")
            with urllib.request.urlopen(request, context=context, timeout=30) as answer:
                return bytes(answer.read())

        ask("put_object", b"value")
        equal(ask("get_object", None), b"value")

        def chunked(request: Any, **_: Any) -> None:
            request.headers["Transfer-Encoding"] = "chunked"

        signer.meta.events.register("before-sign.s3.PutObject", chunked)
        signer.put_object(Bucket=self.bucket, Key="by address", Body=b"without a length")
        equal(ask("get_object", None), b"without a length")

        config = Config(signature_version="s3")
        old: Any = boto3.client("s3", endpoint_url=self.url, verify=self.authority, config=config)
        equal(refusal(old.list_objects, Bucket=self.bucket), "InvalidRequest")

        # With the bucket in the host name, an empty file looks like a new bucket.
        virtual = Config(signature_version="s3v4", s3={"addressing_style": "virtual"})
        signer = boto3.client("s3", endpoint_url="http://example.com", config=virtual)
        empty = {"Bucket": self.bucket, "Key": "empty.txt"}
        url = urllib.parse.urlsplit(signer.generate_presigned_url("put_object", Params=empty))
        upload = urllib.request.Request(f"{self.url}{url.path}?{url.query}", method="PUT")
        upload.add_header("Host", url.netloc)
        try:
            urllib.request.urlopen(upload, context=context, timeout=30)
        except urllib.error.HTTPError as error:
            equal(b"path-style" in error.read(), True)
        else:
            raise AssertionError("the upload was taken for a new bucket")

    def copies(self) -> None:
        """Copies within the server, also of an object onto itself to change its headers."""
        self.put("from/ü &+.txt", b"value", Metadata={"n": "1"})
        source = {"Bucket": self.bucket, "Key": "from/ü &+.txt"}
        self.s3.copy_object(Bucket=self.bucket, Key="to", CopySource=source)
        self.s3.copy_object(**source, CopySource=source, Metadata={"n": "2"}, MetadataDirective="REPLACE")
        for key, number in (("to", "1"), ("from/ü &+.txt", "2")):
            answer = self.s3.get_object(Bucket=self.bucket, Key=key)
            equal((answer["Body"].read(), answer["Metadata"]), (b"value", {"n": number}))

    def listings(self) -> None:
        """Pages and folders, and many keys deleted by one call."""
        names = [f"many/{number % 7}/{number:04} +ü" for number in range(MANY)]
        with ThreadPoolExecutor(STEADY_THREADS) as threads:
            list(threads.map(lambda name: self.put(name, b"x"), names))
        for version in ("list_objects", "list_objects_v2"):
            equal(self.keys(version, Prefix="many/"), sorted(names))
            call = getattr(self.s3, version)
            page = call(Bucket=self.bucket, Prefix="many/", Delimiter="/")
            equal([folder["Prefix"] for folder in page["CommonPrefixes"]], [f"many/{n}/" for n in range(7)])
            equal(page.get("Contents", []), [])
        for start in range(0, MANY, 1_000):
            batch = [{"Key": name} for name in names[start : start + 1_000]]
            equal(self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": batch}).get("Errors", []), [])
        equal(self.keys("list_objects_v2", Prefix="many/"), [])

    def buckets(self) -> None:
        """A bucket comes and goes, and one with keys stays."""
        self.s3.create_bucket(Bucket="short-lived")
        names = [bucket["Name"] for bucket in self.s3.list_buckets()["Buckets"]]
        equal(names, sorted([self.bucket, "short-lived"]))
        self.s3.delete_bucket(Bucket="short-lived")
        equal(refusal(self.s3.head_bucket, Bucket="short-lived"), "404")
        equal(refusal(self.s3.delete_bucket, Bucket=self.bucket), "BucketNotEmpty")

    def clean(self) -> None:
        for key in self.keys("list_objects_v2"):
            self.s3.delete_object(Bucket=self.bucket, Key=key)
        equal(self.keys("list_objects"), [])

    def rules(self) -> None:
        """Existing rules are shown and replaced, and unsupported ones are refused."""

        def days(days: int, **more: object) -> dict[str, Any]:
            rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": days}}
            return {"Bucket": self.bucket, "LifecycleConfiguration": {"Rules": [rule | more]}}

        def shown() -> list[int]:
            rules = self.s3.get_bucket_lifecycle_configuration(Bucket=self.bucket)["Rules"]
            return [rule["Expiration"]["Days"] for rule in rules]

        equal(shown(), [30])
        self.s3.put_bucket_lifecycle_configuration(**days(7))
        equal(shown(), [7])
        put = self.s3.put_bucket_lifecycle_configuration
        equal(refusal(put, **days(7, Filter={"Prefix": "some/"})), "NotImplemented")
        equal(shown(), [7])
        self.s3.delete_bucket_lifecycle(Bucket=self.bucket)
        equal(refusal(shown), "NoSuchLifecycleConfiguration")
        self.s3.put_bucket_lifecycle_configuration(**days(90))

    def calls(self) -> None:
        for step in (
            self.objects,
            self.conditions,
            self.parts,
            self.presigned_urls,
            self.copies,
            self.listings,
            self.buckets,
            self.clean,
        ):
            start = time.monotonic()
            step()
            print(f"{step.__name__}: {time.monotonic() - start:.1f} s", flush=True)

    def signed(self) -> None:
        for step in (self.objects, self.conditions, self.parts, self.presigned_urls, self.copies):
            step()

    def steady(self) -> None:
        """Several threads write and read, whatever happens to the other servers."""
        end = time.monotonic() + STEADY_S

        def write(thread: int) -> int:
            count = 0
            while time.monotonic() < end:
                body = noise(thread << 20 | count, 100_000 if count % 4 == 0 else 1_000)
                self.put(f"steady/{thread}/{count:05}", body)
                equal(self.get(f"steady/{thread}/{count:05}") == body, True)
                count += 1
            return count

        with ThreadPoolExecutor(STEADY_THREADS) as threads:
            counts = list(threads.map(write, range(STEADY_THREADS)))
        names = [
            f"steady/{thread}/{count:05}" for thread, total in enumerate(counts) for count in range(total)
        ]
        equal(self.keys("list_objects_v2", Prefix="steady/"), names)
        print(f"steady: {len(names)} objects, each written once and read once", flush=True)


def main() -> None:
    mode, url, bucket, *authority = sys.argv[1:]
    scenario = Scenario(url, bucket, authority[0] if authority else None)
    modes = {"calls": scenario.calls, "signed": scenario.signed, "steady": scenario.steady, "rules": scenario.rules}
    modes[mode]()


if __name__ == "__main__":
    main()
