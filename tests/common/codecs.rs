//! Encodes and decodes batches with the `kafka-protocol` crate, which is independent of topicfs.
//!
//! That crate's own gzip, lz4 and zstd stay off. Their features would change the libraries of the program under test.

use std::io::{Read, Write};

use anyhow::{Result, ensure};
use bytes::{Bytes, BytesMut};
use kafka_protocol::compression::{Compressor, Decompressor, Snappy};
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions,
};

/// Encodes records with magic 2. A gap in their sequence numbers starts a new batch.
pub fn encode(records: &[Record], compression: Compression) -> Vec<u8> {
    let mut batches = Vec::new();
    let options = RecordEncodeOptions { version: 2, compression };
    let compressor = |plain: &mut BytesMut, batch: &mut Vec<u8>, codec| compress_into(batch, codec, plain);
    RecordBatchEncoder::encode_with_custom_compression(&mut batches, records, &options, Some(compressor))
        .expect("a batch can be encoded");
    batches
}

/// Returns the records of exactly one batch with magic 2.
pub fn decode(batch: &[u8]) -> Result<Vec<Record>> {
    let mut rest = Bytes::copy_from_slice(batch);
    let decoded = RecordBatchDecoder::decode_with_custom_compression(&mut rest, Some(decompress))?;
    ensure!(rest.is_empty(), "{} bytes follow the batch", rest.len());
    Ok(decoded.records)
}

/// Like [`decode`], for any number of batches.
pub fn decode_all(batches: &[u8]) -> Result<Vec<Record>> {
    let mut rest = Bytes::copy_from_slice(batches);
    let mut records = Vec::new();
    while !rest.is_empty() {
        let batch = RecordBatchDecoder::decode_with_custom_compression(&mut rest, Some(decompress))?;
        records.extend(batch.records);
    }
    Ok(records)
}

/// Compresses bytes in the framing that Kafka uses for the codec.
pub fn compress(codec: Compression, plain: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    compress_into(&mut packed, codec, plain).expect("bytes can be compressed");
    packed
}

fn compress_into(packed: &mut Vec<u8>, codec: Compression, plain: &[u8]) -> Result<()> {
    match codec {
        Compression::None => packed.extend_from_slice(plain),
        Compression::Gzip => {
            let mut encoder = flate2::write::GzEncoder::new(packed, flate2::Compression::default());
            encoder.write_all(plain)?;
            encoder.finish()?;
        }
        Compression::Snappy => Snappy::compress(packed, |buffer| {
            buffer.extend_from_slice(plain);
            Ok(())
        })?,
        Compression::Lz4 => {
            let mut encoder =
                lz4::EncoderBuilder::new().level(4).block_mode(lz4::BlockMode::Independent).build(packed)?;
            encoder.write_all(plain)?;
            encoder.finish().1?;
        }
        Compression::Zstd => zstd::stream::copy_encode(plain, packed, zstd::DEFAULT_COMPRESSION_LEVEL)?,
    }
    Ok(())
}

fn decompress(packed: &mut Bytes, codec: Compression) -> Result<Bytes> {
    let mut plain = Vec::new();
    match codec {
        Compression::None => return Ok(packed.clone()),
        Compression::Snappy => return Snappy::decompress(packed, |plain| Ok(plain.clone())),
        Compression::Gzip => flate2::bufread::MultiGzDecoder::new(&packed[..]).read_to_end(&mut plain)?,
        Compression::Lz4 => lz4::Decoder::new(&packed[..])?.read_to_end(&mut plain)?,
        Compression::Zstd => zstd::Decoder::with_buffer(&packed[..])?.read_to_end(&mut plain)?,
    };
    Ok(plain.into())
}
