//! Reads one known record through damaged tar headers, and through a damaged manifest of a tiered store.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tar::{Builder, EntryType, Header};
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::Options;

use crate::tree::scratch;
use crate::{memory, oracle};

/// A header may make the reader take 16 MiB, and a manifest a chunk of 256 MiB.
const MEMORY: usize = 300 << 20;
const SEGMENT: &str = "data/t-0/00000000000000000000.log";
const CHUNK_BYTES: usize = 32;

/// The input is a tar file. Its checksums are repaired, so that changes reach the fields behind them.
pub fn tar_file(data: &[u8]) {
    let mut bytes = data.to_vec();
    for block in bytes.as_chunks_mut::<512>().0.iter_mut().filter(|block| block[257..].starts_with(b"ustar"))
    {
        let mut header = Header::from_byte_slice(block).clone();
        header.set_cksum();
        block.copy_from_slice(header.as_bytes());
    }
    let path = scratch().join("fuzz.tar");
    fs::write(&path, bytes).expect("the file can be written");
    if let Some([log, _]) = read(&path) {
        assert!(log.chunks(2).all(|line| line == b"v\n"), "{}", log.escape_ascii());
    }
}

/// The input is a manifest. Bytes behind a first zero are packed as the lengths of its chunks.
pub fn tiered_manifest(data: &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let manifest = text.replace("LENGTHS", &STANDARD.encode(pack(parts.next().unwrap_or_default())));
    let directory = scratch().join("store/t-cvoAGWZORPu0OBAxRN_ePg/0");
    let path = directory.join("00000000000000000000-2BrlRvPoTduZp3YDK7PnHA.log");
    fs::create_dir_all(&directory).expect("the directory can be made");
    fs::write(&path, chunks().concat()).expect("the segment can be written");
    fs::write(path.with_extension("rsm-manifest"), manifest).expect("the manifest can be written");
    if let Some([log, problems]) = read(&scratch().join("store")) {
        assert!(log == b"v\n" || log.is_empty() && !problems.is_empty(), "{}", log.escape_ascii());
    }
}

/// Returns the seeds of both targets, with the name of each one's target.
pub fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let len = batch().len().to_string();
    let map = format!("0,{len}");
    let fields: [&[(&str, &str)]; 3] = [
        &[],
        &[("comment", "a\n\nb"), ("path", SEGMENT), ("size", &len), ("mtime", "1.5")],
        &[("GNU.sparse.size", &len), ("GNU.sparse.numblocks", "1"), ("GNU.sparse.map", &map)],
    ];
    let mut tars: Vec<_> = fields.iter().map(|fields| tar(Header::new_ustar(), fields, SEGMENT)).collect();
    tars.push(tar(Header::new_gnu(), &[], &format!("{}/{SEGMENT}", "long".repeat(30))));
    tars.push(tar(sparse_header(), &[], SEGMENT));
    let mut seeds: Vec<_> = tars.into_iter().map(|tar| ("tar_file", tar)).collect();
    seeds.push(("tiered_manifest", manifest()));
    // A seed that is refused would leave the parser's deeper parts untested.
    for (target, seed) in &seeds {
        let (check, source): (fn(&[u8]), _) =
            if *target == "tar_file" { (tar_file, "fuzz.tar") } else { (tiered_manifest, "store") };
        check(seed);
        assert_eq!(read(&scratch().join(source)), Some([b"v\n".to_vec(), Vec::new()]), "{target}");
    }
    seeds
}

/// Returns the log and the problems of `t/0`; `None` after an error.
fn read(source: &Path) -> Option<[Vec<u8>; 2]> {
    memory::bounded(MEMORY, || {
        let fs = Fs::open(source.to_str()?, Options::default(), String::new()).ok()?;
        let content = |path| {
            let mut bytes = Vec::new();
            fs.read_content(&fs.content(0, &fs.resolve(path).ok()?).ok()?, 0, 4096, &mut bytes).ok()?;
            Some(bytes)
        };
        Some([content("t/0/log")?, content("t/0/problems")?])
    })
}

/// Encodes a batch with the one value `v`.
fn batch() -> Vec<u8> {
    let checked = [&[0; 22][..], &[0xff; 14], &[0, 0, 0, 1], b"\x0e\0\0\0\x01\x02v\0"].concat();
    let len = checked.len() as u32 + 9;
    [&[0; 8][..], &len.to_be_bytes(), &[0, 0, 0, 0, 2], &oracle::crc32c(&checked).to_be_bytes(), &checked]
        .concat()
}

fn pack(bytes: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(bytes, 1).expect("any bytes can be compressed")
}

fn chunks() -> Vec<Vec<u8>> {
    batch().chunks(CHUNK_BYTES).map(pack).collect()
}

fn manifest() -> Vec<u8> {
    let text = json!({
        "chunkIndex": {"originalChunkSize": CHUNK_BYTES, "originalFileSize": batch().len(), "transformedChunks": "LENGTHS"},
        "segmentIndexes": {"offset": {"position": 0, "size": 0}},
        "compression": true,
    });
    let lens: Vec<_> = chunks().iter().map(|chunk| chunk.len() as u8).collect();
    // The count, the base, the width of the next two lengths, and the last length.
    let lengths = [0, 0, 0, 3, 0, 0, 0, 0, 1, lens[0], lens[1], 0, 0, 0, lens[2]];
    [text.to_string().as_bytes(), &[0], &lengths].concat()
}

fn sparse_header() -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::GNUSparse);
    let gnu = header.as_gnu_mut().expect("a GNU header");
    gnu.set_real_size(batch().len() as u64);
    gnu.sparse[0].set_offset(0);
    gnu.sparse[0].set_length(batch().len() as u64);
    header
}

fn tar(mut header: Header, pax: &[(&str, &str)], name: &str) -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    header.set_size(batch().len() as u64);
    archive
        .append_pax_extensions(pax.iter().map(|(key, value)| (*key, value.as_bytes())))
        .expect("memory takes it");
    archive.append_data(&mut header, name, &batch()[..]).expect("memory takes it");
    archive.into_inner().expect("memory takes it")
}
