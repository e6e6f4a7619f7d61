//! Prints the committed records of a topic from any source: `cargo run --example records -- SOURCE TOPIC`.

use std::error::Error;
use std::ops::ControlFlow;

use topicfs::Topics;

fn main() -> Result<(), Box<dyn Error>> {
    let words: Vec<String> = std::env::args().collect();
    let [_, source, topic] = &words[..] else { return Err("usage: records SOURCE TOPIC".into()) };
    let topics = Topics::open(source, &[])?;
    let outcome = topics.select(topic).for_each(|record| {
        let value = record.value().unwrap_or_default().escape_ascii();
        println!("{}\t{}\t{value}", record.partition(), record.offset());
        ControlFlow::Continue(())
    })?;
    outcome.gaps().iter().for_each(|gap| eprintln!("{gap}"));
    Ok(())
}
