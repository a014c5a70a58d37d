//! Checksums of a blob's blocks, with which a part of it can be verified without reading the rest.
//!
//! They are computed together with the hash, from the same bytes, and are valid only for that hash. So the
//! checksums of a damaged copy are never mistaken for those of the blob.
//!
//! The encoding is a CRC-32 for each block, then the blob's length, and then a BLAKE3 hash of both, keyed
//! with the blob's hash.

use std::mem;

use super::BlobHash;

/// The size of a block, which one checksum covers. Only the last block of a blob may be shorter.
pub const BLOB_BLOCK_BYTES: u64 = 256 << 10;

/// The CRC-32 of each block of the blob with this hash and length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockChecksums {
    pub(super) hash: BlobHash,
    pub(super) blob_bytes: u64,
    blocks: Vec<u32>,
}

/// Computes a blob's hash and its block checksums in one pass.
#[derive(Debug, Default)]
pub struct BlobHasher {
    whole_blob: blake3::Hasher,
    current_block: crc32fast::Hasher,
    /// The checksums of the full blocks so far.
    blocks: Vec<u32>,
}

impl BlobHasher {
    pub fn update(&mut self, mut bytes: &[u8]) {
        let mut left_in_block = (BLOB_BLOCK_BYTES - self.whole_blob.count() % BLOB_BLOCK_BYTES) as usize;
        self.whole_blob.update(bytes);

        while let Some((end_of_block, rest)) = bytes.split_at_checked(left_in_block) {
            self.current_block.update(end_of_block);
            self.blocks.push(mem::take(&mut self.current_block).finalize());
            bytes = rest;
            left_in_block = BLOB_BLOCK_BYTES as usize;
        }
        self.current_block.update(bytes);
    }

    pub fn hash(&self) -> BlobHash {
        BlobHash(self.whole_blob.finalize().into())
    }

    /// Returns the checksums of the bytes so far, including a last, partial block.
    pub fn checksums(&self) -> BlockChecksums {
        let blob_bytes = self.whole_blob.count();
        let mut blocks = self.blocks.clone();
        if !blob_bytes.is_multiple_of(BLOB_BLOCK_BYTES) {
            blocks.push(self.current_block.clone().finalize());
        }
        BlockChecksums { hash: self.hash(), blob_bytes, blocks }
    }
}

impl BlockChecksums {
    /// Returns whether `block` matches the checksum of the block that begins at `offset`.
    pub fn matches(&self, offset: u64, block: &[u8]) -> bool {
        self.blocks.get((offset / BLOB_BLOCK_BYTES) as usize) == Some(&crc32fast::hash(block))
    }

    /// Returns the length of the encoding for a blob of `blob_bytes`.
    pub(super) fn encoded_bytes(blob_bytes: u64) -> usize {
        block_count(blob_bytes) * size_of::<u32>() + size_of::<u64>() + blake3::OUT_LEN
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes: Vec<u8> = self.blocks.iter().flat_map(|checksum| checksum.to_le_bytes()).collect();
        bytes.extend(self.blob_bytes.to_le_bytes());
        let seal = blake3::keyed_hash(&self.hash.0, &bytes);
        bytes.extend(seal.as_bytes());
        bytes
    }

    /// Decodes checksums. Returns `None` unless `bytes` are intact and were encoded for this hash and length.
    pub(super) fn decode(hash: BlobHash, blob_bytes: u64, bytes: &[u8]) -> Option<BlockChecksums> {
        let blocks = bytes.as_chunks().0.get(..block_count(blob_bytes))?;
        let blocks = blocks.iter().copied().map(u32::from_le_bytes).collect();
        let checksums = BlockChecksums { hash, blob_bytes, blocks };

        // Encoding them again verifies both the length and the keyed hash.
        (checksums.encode() == bytes).then_some(checksums)
    }
}

fn block_count(blob_bytes: u64) -> usize {
    blob_bytes.div_ceil(BLOB_BLOCK_BYTES) as usize
}
