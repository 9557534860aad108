"""Compares the bucket of the AWS_* variables with moto and SeaweedFS. Arguments: their URLs, and optionally a number of seeds."""

import hashlib
import os
import random
import sys

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from botocore.handlers import add_expect_header

KEYS = ["a", "b/1", "b/2", "c/d/1", "c/e", "f g+&<é"]
BODIES = [b"", b"one", b"0123456789"]
ETAGS = [f'"{hashlib.md5(body).hexdigest()}"' for body in BODIES]
RANGES = ["bytes=0-0", "bytes=2-", "bytes=-2", "bytes=1-99", "bytes=10-"]
FIELDS = ["ETag", "ContentLength", "ContentRange", "Metadata"]


class Server:
    def __init__(self, url, bucket):
        config = Config(retries={"total_max_attempts": 1}, s3={"addressing_style": "path"})
        self.client, self.bucket = boto3.client("s3", endpoint_url=url, config=config), bucket

    def call(self, name, **arguments):
        return getattr(self.client, name)(Bucket=self.bucket, **arguments)

    def observe(self, name, arguments):
        try:
            if hasattr(self, name):
                return getattr(self, name)(**arguments)
            response = self.call(name, **arguments)
            body = response["Body"].read() if "Body" in response else b""
            return response["ResponseMetadata"]["HTTPStatusCode"], [response.get(field) for field in FIELDS], hashlib.md5(body).hexdigest()
        except ClientError as error:
            return error.response["ResponseMetadata"]["HTTPStatusCode"], error.response["Error"]["Code"]

    def copy(self, source, **arguments):
        # Amazon does not define the ETag of a copy of a multipart object.
        return bool(self.call("copy_object", CopySource={"Bucket": self.bucket, "Key": source}, **arguments))

    def delete_batch(self, keys):
        response = self.call("delete_objects", Delete={"Objects": [{"Key": key} for key in keys]})
        return sorted(entry["Key"] for entry in response["Deleted"])

    def list_all(self, version, **arguments):
        """Amazon does not define where a page ends."""
        pages = list(self.client.get_paginator(version).paginate(Bucket=self.bucket, **arguments))
        objects = [(entry["Key"], entry["Size"], entry["ETag"]) for page in pages for entry in page.get("Contents", [])]
        return objects, [entry["Prefix"] for page in pages for entry in page.get("CommonPrefixes", [])]

    def multipart(self, Key, sizes, mistake):
        upload = {"Key": Key, "UploadId": self.call("create_multipart_upload", Key=Key)["UploadId"]}
        parts = [
            {"PartNumber": number, "ETag": self.call("upload_part", PartNumber=number, Body=b"%d" % number * size, **upload)["ETag"]}
            for number, size in enumerate(sizes, 1)
        ]
        listed = [(part["PartNumber"], part["Size"]) for part in self.call("list_parts", **upload)["Parts"]]
        if mistake == "aborted":
            self.call("abort_multipart_upload", **upload)
            self.call("list_parts", **upload)
        if mistake == "wrong-etag":
            parts[0]["ETag"] = ETAGS[1]
        self.call("complete_multipart_upload", MultipartUpload={"Parts": parts}, **upload)
        return listed, self.observe("get_object", {"Key": Key})


def draw(rng, prefix):
    key, other = (prefix + name for name in rng.sample(KEYS, 2))
    pick, etag = rng.choice, rng.choice(ETAGS)
    put = "put_object", {"Key": key, "Body": pick(BODIES), **pick([{}, {"Metadata": {"note": "x"}}, {"IfNoneMatch": "*"}, {"IfMatch": etag}])}
    read = pick(["get_object", "head_object"]), {"Key": key, **pick([{}, {"IfMatch": etag}, {"IfNoneMatch": etag}])}
    version, start = pick([("list_objects", "Marker"), ("list_objects_v2", "StartAfter")])
    scope = {"Prefix": prefix + pick(["", "b", "c/"]), **pick([{}, {"Delimiter": "/"}, {start: key}])}
    sizes, mistake = pick([([3], None), ([3], "aborted"), ([3], "wrong-etag"), ([3, 3], None), ([5 << 20, 3], None)])
    return pick([
        *[put, put, read, ("get_object", {"Key": key, "Range": pick(RANGES)})] * 2,
        *[("list_all", {"version": version, "MaxKeys": pick([1, 2, 1000]), **scope})] * 2,
        ("copy", {"Key": key, "source": other}),
        pick([("delete_object", {"Key": key}), ("delete_batch", {"keys": [key, other]})]),
        ("multipart", {"Key": "uploads/" + key, "sizes": sizes, "mistake": mistake}),
    ])


def deviates(peer, name, arguments, ours, theirs):
    """Returns whether a server is known to differ in this way. The other one must still agree with the bucket."""
    if peer == "moto":
        # Amazon does not define a suffix of an empty object.
        return arguments.get("Range") == "bytes=-2" and (ours[0], theirs[0], theirs[1][1]) == (416, 200, 0)
    if name == "list_all":
        # It keeps a directory for a while after its last object.
        return ours[0] == theirs[0] and set(ours[1]) < set(theirs[1])
    # Amazon documents 404 for If-Match without an object.
    return name == "put_object" and (ours[0], theirs[0]) == (404, 412)


def main():
    bucket = Server(os.environ["AWS_ENDPOINT_URL"], os.environ["AWS_BUCKET"])
    peers = {"moto": Server(sys.argv[1], "cellar"), "seaweedfs": Server(sys.argv[2], "cellar")}
    for peer in peers.values():
        # Some releases of boto3 hang after a server has not sent `100 Continue` for an empty body.
        peer.client.meta.events.unregister("before-call.s3", add_expect_header)
    compared = excused = different = 0
    for seed in range(int(sys.argv[3]) if sys.argv[3:] else 3):
        rng = random.Random(seed)
        for _ in range(60):
            request = draw(rng, f"{seed}/")
            ours = bucket.observe(*request)
            others = {peer: theirs for peer, server in peers.items() if (theirs := server.observe(*request)) != ours}
            compared += 1
            if len(others) == 1 and all(deviates(peer, *request, ours, theirs) for peer, theirs in others.items()):
                excused += 1
            elif others:
                different += 1
                print(f"seed {seed}: {request}: {ours}, but {others}")
    print(f"{compared} requests, {excused} known deviations of one server, {different} differ")


main()
