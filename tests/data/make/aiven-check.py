"""aiven-check.py DIR: checks that the stores in DIR (the folder `aiven`) decode to the brokers' files.

Needs the packages `pycryptodome` and `zstandard`.
"""

import json
import struct
import sys
from base64 import b64decode
from pathlib import Path

import zstandard
from Crypto.Cipher import AES, PKCS1_OAEP
from Crypto.Hash import SHA3_512
from Crypto.PublicKey import RSA


def chunk_sizes(index):
    """The stored size of each chunk."""
    count = -(-index["originalFileSize"] // index["originalChunkSize"])
    if index["type"] == "fixed":
        return [index["transformedChunkSize"]] * (count - 1) + [index["finalTransformedChunkSize"]]
    data = zstandard.decompress(b64decode(index["transformedChunks"]))
    assert struct.unpack_from(">i", data) == (count,)
    last = int.from_bytes(data[-4:], "big")
    if count == 1:
        assert len(data) == 8
        return [last]
    base, width = struct.unpack_from(">iB", data, 4)
    assert len(data) == 9 + (count - 1) * width + 4
    return [base + int.from_bytes(data[at : at + width], "big") for at in range(9, len(data) - 4, width)] + [last]


def decryptor(encryption, private_key):
    if encryption is None:
        return lambda data: data
    key_id, wrapped = encryption["dataKey"].split(":")
    assert key_id == "k1"
    # MGF1 uses the same hash, and the label is empty.
    key = PKCS1_OAEP.new(private_key, SHA3_512).decrypt(b64decode(wrapped))
    assert len(key) == 32

    def decrypt(data):
        cipher = AES.new(key, AES.MODE_GCM, nonce=data[:12])
        cipher.update(b64decode(encryption["aad"]))
        return cipher.decrypt_and_verify(data[12:-16], data[-16:])

    return decrypt


def check_segment(variant, path, private_key):
    """Returns the broker's files that were compared."""
    manifest = json.loads(path.read_bytes())
    assert manifest["compression"] == ("compressed" in variant.name)
    assert ("encryption" in manifest) == ("encrypted" in variant.name)
    decrypt = decryptor(manifest.get("encryption"), private_key)
    broker = variant / "broker" / f"orders-{path.parent.name}"
    base = path.name[:20]

    log = broker / f"{base}.log"
    expected = log.read_bytes()
    index = manifest["chunkIndex"]
    assert index["originalFileSize"] == len(expected)
    step = index["originalChunkSize"]
    stored = path.with_suffix(".log").read_bytes()
    for number, size in enumerate(chunk_sizes(index)):
        chunk, stored = decrypt(stored[:size]), stored[size:]
        if manifest["compression"]:
            chunk = zstandard.decompress(chunk)
        assert chunk == expected[number * step : (number + 1) * step], (path, number)
    assert not stored

    files = {
        "offset": broker / f"{base}.index",
        "timestamp": broker / f"{base}.timeindex",
        "producerSnapshot": broker / f"{manifest['remoteLogSegmentMetadata']['endOffset'] + 1:020}.snapshot",
        "leaderEpoch": broker / "leader-epoch-checkpoint",
        "transaction": broker / f"{base}.txnindex",
    }
    if manifest["segmentIndexes"]["transaction"] is None:
        del files["transaction"]
    stored = path.with_suffix(".indexes").read_bytes()
    position = 0
    for name, file in files.items():
        part = manifest["segmentIndexes"][name]
        assert part["position"] == position
        data = stored[position : position + part["size"]]
        assert (decrypt(data) if data else b"") == file.read_bytes(), (path, name)
        position += part["size"]
    assert position == len(stored)
    return {log, *files.values()}


def main():
    root = Path(sys.argv[1])
    private_key, pkcs1, other = (
        RSA.import_key((root / "keys" / f"{name}.pem").read_bytes()) for name in ("private", "private-pkcs1", "other")
    )
    assert private_key == pkcs1 != other
    for name in ("plain", "compressed", "encrypted", "compressed-encrypted"):
        variant = root / name
        manifests = sorted((variant / "remote").rglob("*.rsm-manifest"))
        compared = set().union(*(check_segment(variant, path, private_key) for path in manifests))
        assert compared == set(variant.glob("broker/*/*"))
        assert any(file.suffix == ".txnindex" for file in compared)
        assert any(file.suffix == ".index" and file.stat().st_size == 0 for file in compared)
        print(f"{name}: {len(manifests)} segments equal the broker's {len(compared)} files")


if __name__ == "__main__":
    main()
