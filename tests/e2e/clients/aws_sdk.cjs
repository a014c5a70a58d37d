// The AWS SDK for JavaScript, as web applications use it.
// Usage: aws_sdk.cjs ENDPOINT BUCKET. The access key is in the environment, and so are two more, as ID:SECRET:
// ADD_KEY has the role add for the prefix BUCKET/inbox/, and READ_KEY has the role read.
"use strict";

const assert = require("node:assert/strict");
const { createHash, randomBytes } = require("node:crypto");
const { Readable } = require("node:stream");
const { setTimeout: sleep } = require("node:timers/promises");
const sdk = require("@aws-sdk/client-s3");
const { createPresignedPost } = require("@aws-sdk/s3-presigned-post");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

const [endpoint, Bucket] = process.argv.slice(2);
// Without retries, which would hide a lost request.
const client = (more) => new sdk.S3({ endpoint, region: "us-east-1", forcePathStyle: true, maxAttempts: 1, ...more });
const s3 = client();

function clientWith(key) {
  const [accessKeyId, secretAccessKey] = key.split(":");
  return client({ credentials: { accessKeyId, secretAccessKey } });
}

async function read(Key) {
  return Buffer.from(await (await s3.getObject({ Bucket, Key })).Body.transformToByteArray());
}

/** The status of a response, with the code of its error. */
async function verdict(response) {
  const code = /<Code>(\w+)</.exec(await response.text());
  return code ? `${response.status} ${code[1]}` : `${response.status}`;
}

/** Posts a presigned form. `after` are fields that follow the file. */
function post({ url, fields }, bytes, more = {}, after = {}) {
  const body = new FormData();
  Object.entries({ ...fields, ...more }).forEach(([name, value]) => body.append(name, value));
  body.append("file", new Blob([bytes]), "my cat.png");
  Object.entries(after).forEach(([name, value]) => body.append(name, value));
  return fetch(url, { method: "POST", body, redirect: "manual" });
}

async function parallelUploads() {
  const files = Array.from({ length: 60 }, () => randomBytes(100_000));
  async function* slowly(bytes) {
    yield bytes.subarray(0, 50_000);
    await sleep(300);
    yield bytes.subarray(50_000);
  }
  const put = (bytes, number) =>
    s3.putObject({ Bucket, Key: `many/${number}`, Body: Readable.from(slowly(bytes)), ContentLength: bytes.length });
  await Promise.all(files.map(put));
  assert.deepEqual(await Promise.all(files.map((_, number) => read(`many/${number}`))), files);
}

async function presignedUrls() {
  const put = async (input, body, change = (url) => url) => {
    const url = await getSignedUrl(s3, new sdk.PutObjectCommand({ Bucket, Key: "by url", ...input }));
    return verdict(await fetch(change(url), { method: "PUT", body }));
  };
  const Metadata = { owner: "ann + bob", note: "" };
  assert.equal(await put({ Metadata }, "value"), "200");
  assert.deepEqual((await s3.headObject({ Bucket, Key: "by url" })).Metadata, Metadata);
  assert.equal(await put({}, "other", (url) => `${url}&x-amz-meta-owner=eve`), "403 SignatureDoesNotMatch");
  const ChecksumSHA256 = createHash("sha256").update("value").digest("base64");
  assert.equal(await put({ ChecksumSHA256 }, "other"), "400 BadDigest");
  assert.equal(`${await read("by url")}`, "value");

  const copy = new sdk.CopyObjectCommand({ Bucket, Key: "copy", CopySource: `${Bucket}/by%20url` });
  assert.equal(await verdict(await fetch(await getSignedUrl(s3, copy), { method: "PUT" })), "200");
  assert.equal(`${await read("copy")}`, "value");
}

async function presignedPost() {
  const Conditions = [["content-length-range", 2, 3_000_000], ["starts-with", "$Content-Type", "image/"]];
  const sign = (Key, more, signer = s3) => createPresignedPost(signer, { Bucket, Key, Conditions, ...more });
  const image = { "Content-Type": "image/png" };
  const picture = randomBytes(3_000_000);

  const Fields = { "x-amz-meta-owner": "ann", success_action_status: "201" };
  const created = await post(await sign("forms/${filename}", { Fields }), picture, image, { submit: "Upload" });
  assert.equal(created.status, 201);
  assert.ok((await created.text()).includes(`<Location>${endpoint}/${Bucket}/forms/my%20cat.png</Location>`));
  assert.ok(picture.equals(await read("forms/my cat.png")));
  const head = await s3.headObject({ Bucket, Key: "forms/my cat.png" });
  assert.deepEqual([head.ContentType, head.Metadata], ["image/png", { owner: "ann" }]);

  const form = await sign("refused");
  const [adder, reader] = [process.env.ADD_KEY, process.env.READ_KEY].map(clientWith);
  const encrypted = { Fields: { "x-amz-server-side-encryption": "AES256" } };
  for (const [expected, ...request] of [
    ["400 EntityTooSmall", form, "1", image],
    ["400 EntityTooLarge", form, Buffer.alloc(3_000_001), image],
    ["403 AccessDenied", form, "12", { "Content-Type": "text/html" }],
    ["403 AccessDenied", form, "12", { ...image, key: "refused too" }],
    ["403 AccessDenied", form, "12", { ...image, "x-amz-meta-owner": "eve" }],
    ["400 InvalidArgument", form, "12", { ...image, KEY: "refused too" }],
    ["400 MaxPostPreDataLengthExceededError", form, "12", { ...image, "x-ignore-me": "a".repeat(30_000) }],
    ["400 IncorrectNumberOfFilesInPostRequest", form, "12", image, { file: "34" }],
    ["403 SignatureDoesNotMatch", form, "12", { ...image, Policy: btoa("{}") }],
    ["403 AccessDenied", { ...form, url: `${endpoint}/other` }, "12", image],
    ["403 AccessDenied", await sign("refused", { Expires: -1 }), "12", image],
    ["501 NotImplemented", await sign("refused", encrypted), "12", image],
    ["403 AccessDenied", await sign("refused", {}, reader), "12", image],
    ["403 AccessDenied", await sign("refused", {}, adder), "12", image],
  ]) {
    assert.equal(await verdict(await post(...request)), expected, JSON.stringify(Object.keys(request[2])));
  }
  assert.equal((await s3.listObjectsV2({ Bucket, Prefix: "refused" })).KeyCount, 0);

  const once = await sign(`inbox/${Date.now()}`, { Fields: { success_action_redirect: "http://app/done" } }, adder);
  const redirect = await post(once, "12", image);
  assert.equal(redirect.status, 303);
  assert.ok(redirect.headers.get("location").startsWith(`http://app/done?bucket=${Bucket}&key=inbox%2F`));
  assert.equal(await verdict(await post(once, "34", image)), "403 AccessDenied");
}

async function cors() {
  const origin = "http://app.home.arpa:3000";
  const rule = { AllowedOrigins: [origin], AllowedMethods: ["POST"], ExposeHeaders: ["ETag"], MaxAgeSeconds: 60 };
  const put = (signer, ...CORSRules) => signer.putBucketCors({ Bucket, CORSConfiguration: { CORSRules } });
  await assert.rejects(put(clientWith(process.env.ADD_KEY), rule), { name: "AccessDenied" });
  await put(s3, rule);
  await assert.rejects(put(s3, { ...rule, AllowedMethods: ["post"] }), { name: "InvalidRequest" });
  assert.deepEqual((await s3.getBucketCors({ Bucket })).CORSRules, [rule]);
  await s3.deleteBucketCors({ Bucket });
  await assert.rejects(s3.getBucketCors({ Bucket }), (error) => {
    return error.name === "NoSuchCORSConfiguration" && Boolean(error.$metadata.requestId);
  });
}

async function multipartUpload() {
  const target = { Bucket, Key: "my film #1.mp4" };
  const { UploadId } = await s3.createMultipartUpload(target);
  const { ETag } = await s3.uploadPart({ ...target, UploadId, PartNumber: 1, Body: "film" });
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] };
  const { Location } = await s3.completeMultipartUpload({ ...target, UploadId, MultipartUpload });
  assert.equal(Location, `${endpoint}/${Bucket}/my%20film%20%231.mp4`);
  assert.equal((await s3.headObject({ ...target, PartNumber: 1 })).PartsCount, 1);
  assert.equal((await s3.listObjectsV2({ Bucket, Delimiter: "" })).Delimiter, undefined);
}

(async () => {
  for (const test of [parallelUploads, presignedUrls, presignedPost, cors, multipartUpload]) {
    await test();
    console.log(`${test.name}: ok`);
  }
})();
