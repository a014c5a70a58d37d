// Uses the npm library basic-ftp as its users do. A failed step ends the script with an error.
//
//     basic_ftp.cjs PORT ROLE PICTURE
//
// The access key is in the environment, as CAMERA_ID and CAMERA_SECRET. Only 2026/12/1.jpg is left.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { Readable } = require("node:stream");
const { Client } = require("basic-ftp");

const TIMEOUT_MS = 60_000;

async function main(client, port, role, picture) {
  const { CAMERA_ID: user, CAMERA_SECRET: password } = process.env;
  await client.access({ host: "127.0.0.1", port: Number(port), user, password });
  await client.ensureDir("2026/12");
  await client.uploadFrom(picture, "1.tmp");
  await client.rename("1.tmp", "1.jpg");
  await client.uploadFrom(Readable.from(["one\n"]), "log.txt");
  await client.appendFrom(Readable.from(["two\n"]), "log.txt");
  assert.deepEqual(
    (await client.list()).map((file) => [file.name, file.size, file.isFile]),
    [["1.jpg", fs.statSync(picture).size, true], ["log.txt", 8, true]],
  );
  await assert.rejects(client.size("missing"), { code: 550 });
  if (role === "write") {
    await client.downloadTo("log.txt", "log.txt");
    assert.equal(fs.readFileSync("log.txt", "utf8"), "one\ntwo\n");
  } else {
    await assert.rejects(client.downloadTo("log.txt", "log.txt"), { code: 550 });
  }
  await client.remove("log.txt");
}

const client = new Client(TIMEOUT_MS);
main(client, ...process.argv.slice(2)).finally(() => client.close());
