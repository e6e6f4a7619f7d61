//! The `topicfs` command.

fn main() -> std::process::ExitCode {
    topicfs::main()
}
