//! `--register-schemas` between two models of Confluent's registry before 8.0, which doesn't mark its soft-deleted versions.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::fixture::{Data, hex, json_lines, value};
use crate::common::model::Numbers;

/// A registry with one subject. Only under the level NONE does it take a second schema.
#[derive(Default)]
struct Model {
    name: String,
    first_id: usize,
    /// Each schema, and whether it is deleted.
    versions: Vec<(Value, bool)>,
    level: Option<Value>,
}

impl Model {
    /// Returns the option that names it. Its thread ends with the tests.
    fn start(self) -> (Arc<Mutex<Self>>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let option = format!("-o schema_registry=http://{}", listener.local_addr().unwrap());
        let model = Arc::new(Mutex::new(self));
        let serving = model.clone();
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|stream| serving.lock().serve(&stream));
        });
        (model, option)
    }

    fn serve(&mut self, mut stream: &TcpStream) {
        let mut reader = BufReader::new(stream);
        let head: Vec<_> =
            reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let len =
            head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        let body = serde_json::from_reader(reader.take(len.unwrap_or(0))).unwrap_or_default();
        let words: Vec<_> = head[0].split([' ', '?']).collect();
        let answer = self.answer(words[0], words[1], words[2], &body);
        let status = answer.as_ref().err().copied().unwrap_or(200);
        write!(stream, "HTTP/1.1 {status} X\r\n\r\n{}", answer.unwrap_or_default()).unwrap();
    }

    fn answer(&mut self, method: &str, path: &str, query: &str, body: &Value) -> Result<Value, u16> {
        let shows_deleted = query.contains("deleted=true") || path.contains("/ids/");
        let shown = (1..).zip(&self.versions).filter(|(_, (_, is_deleted))| shows_deleted || !is_deleted);
        let mut shown = shown.map(|(number, (schema, _))| json!({"subject": self.name, "version": number, "id": self.first_id + number, "schema": schema}));
        match (method, &Vec::from_iter(path.split('/'))[1..]) {
            ("GET", ["schemas"]) => Ok(shown.filter(|_| query.contains("offset=0")).collect()),
            ("GET", ["schemas", "ids", id]) => {
                shown.find(|one| one["id"].as_u64() == id.parse().ok()).ok_or(404)
            }
            ("GET", ["subjects"]) => Ok(shown.take(1).map(|_| json!(self.name)).collect()),
            ("GET", ["subjects", _, "versions"]) => Ok(shown.map(|one| one["version"].clone()).collect()),
            ("POST", ["subjects", _]) => shown.find(|one| one["schema"] == body["schema"]).ok_or(404),
            ("POST", ["subjects", _, "versions"]) => {
                if self.latest().is_some() && self.level != Some("NONE".into()) {
                    return Err(409);
                }
                self.versions.push((body["schema"].clone(), false));
                Ok(json!({"id": self.first_id + self.versions.len()}))
            }
            ("DELETE", ["subjects", _, "versions", number]) => {
                self.versions[number.parse::<usize>().unwrap() - 1].1 = true;
                Ok(Value::Null)
            }
            ("GET", ["config", _]) => {
                self.level.as_ref().map(|level| json!({"compatibilityLevel": level})).ok_or(404)
            }
            ("PUT" | "DELETE", ["config", _]) => {
                self.level = body.get("compatibility").cloned();
                Ok(Value::Null)
            }
            _ => Err(404),
        }
    }

    fn latest(&self) -> Option<Value> {
        self.versions.iter().rfind(|(_, is_deleted)| !is_deleted).map(|(schema, _)| schema.clone())
    }
}

/// Each attempt of a migration brings new versions, and a record of any version.
pub(super) fn check_migration(boot: &str, seed: u64) {
    let mut numbers = Numbers::new(seed);
    let data = Data::new();
    let topic = format!("evolving{seed}");
    let name = format!("{topic}-value");
    let level = (seed % 2 == 1).then(|| json!("FULL"));
    let (old, from) = Model { name: name.clone(), ..Model::default() }.start();
    let (new, to) = Model { name, first_id: 100, level: level.clone(), ..Model::default() }.start();
    let mut used = Vec::new();
    for count in [2, 4] {
        for number in [count - 1, count] {
            let schema = json!({"type": "record", "name": "R", "fields": [{"name": format!("f{number}"), "type": "int"}]});
            old.lock().versions.push((schema.to_string().into(), numbers.below(2) == 0));
        }
        used.push(1 + numbers.below(count));
        data.partition(&format!("{topic}-0"), used.iter().map(|id| value(hex(&format!("00 {id:08x} 02")))));
        let restore = format!("topicfs restore {to} b kafka://{boot} --register-schemas --resume");
        let before = new.lock().versions.clone();
        data.output(&format!("topicfs backup {from} data b && {restore}"));
        assert_eq!(new.lock().versions, before, "seed {seed}");
        data.output(&format!("{restore} --execute"));
        assert_eq!(new.lock().latest(), old.lock().latest(), "seed {seed}");
        assert_eq!(new.lock().level, level, "seed {seed}");
    }
    // A restore that is killed at the wrong moment leaves this level.
    new.lock().level = Some("NONE".into());
    let said =
        data.output(&format!("topicfs restore {to} b kafka://{boot} --register-schemas --resume 2>&1"));
    assert!(said.contains("has the compatibility level NONE"), "{said}");
    let decoded = json_lines(&data.output(&format!("cat {to} kafka://{boot} {topic}/0@decoded/log")));
    assert_eq!(decoded, Vec::from_iter(used.iter().map(|id| json!({format!("f{id}"): 1}))), "seed {seed}");
}
