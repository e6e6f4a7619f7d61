//! Creates and deletes objects.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use ureq::http::{HeaderName, header};

use crate::net::s3::refusal::Action;
use crate::net::s3::{Bucket, Failure, Request, document, server};

const CHECKSUM: HeaderName = HeaderName::from_static("x-amz-checksum-crc32c");
const CONTENT_MD5: HeaderName = HeaderName::from_static("content-md5");
const ENCRYPTION: HeaderName = HeaderName::from_static("x-amz-server-side-encryption");
const KMS_KEY: HeaderName = HeaderName::from_static("x-amz-server-side-encryption-aws-kms-key-id");

/// The server-side encryption of new objects.
#[derive(Debug, Clone)]
pub(crate) struct Encryption {
    /// `AES256`, `aws:kms` or `aws:kms:dsse`.
    pub(crate) algorithm: String,
    pub(crate) kms_key: Option<String>,
}

impl Bucket {
    /// Uploads a file. The server compares its checksum.
    ///
    /// # Errors
    /// `AlreadyExists` if the key is taken. That object may be from an attempt whose answer was lost.
    pub(crate) fn create(
        &self,
        key: &str,
        file: &File,
        crc32c: u32,
        encryption: Option<&Encryption>,
    ) -> io::Result<()> {
        let headers =
            vec![(header::IF_NONE_MATCH, "*".to_owned()), (CHECKSUM, STANDARD.encode(crc32c.to_be_bytes()))];
        self.upload(key, file, headers, encryption)
    }

    /// Like [`Self::create`], with only those headers that all servers know. It replaces an object of this key.
    pub(crate) fn put(&self, key: &str, file: &File, encryption: Option<&Encryption>) -> io::Result<()> {
        self.upload(key, file, vec![(CONTENT_MD5, md5_in_base64(file)?)], encryption)
    }

    fn upload(
        &self,
        key: &str,
        file: &File,
        mut headers: Vec<(HeaderName, String)>,
        encryption: Option<&Encryption>,
    ) -> io::Result<()> {
        headers.push((header::CONTENT_LENGTH, file.metadata()?.len().to_string()));
        if let Some(Encryption { algorithm, kms_key }) = encryption {
            headers.push((ENCRYPTION, algorithm.clone()));
            headers.extend(kms_key.clone().map(|key| (KMS_KEY, key)));
        }
        let request = Request {
            action: Action::Create,
            target: &server::escaped(key),
            headers: &headers,
            body: Some(file),
        };
        self.request(request, |answer| {
            if encryption.is_some() && !answer.headers().contains_key(ENCRYPTION) {
                return Err(Failure::lasting(io::Error::other(
                    "the server has stored the object without encryption",
                )));
            }
            Ok(document(answer).map(drop)?)
        })
    }

    /// Deletes an object. Some servers answer `NotFound` if there is none.
    pub(crate) fn delete(&self, key: &str) -> io::Result<()> {
        self.request(Request::new(Action::Delete, &server::escaped(key)), |answer| {
            Ok(document(answer).map(drop)?)
        })
    }
}

fn md5_in_base64(mut file: &File) -> io::Result<String> {
    file.rewind()?;
    let mut reader = BufReader::new(file);
    let mut hash = Md5::new();
    while let len @ 1.. = reader.fill_buf()?.len() {
        hash.update(reader.buffer());
        reader.consume(len);
    }
    Ok(STANDARD.encode(hash.finalize()))
}
