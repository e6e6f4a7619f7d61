//! Spring Boot's profiles. The expected choices follow its manual, "Externalized Configuration" and "Profiles".

use super::user::User;
use crate::common::mounted::can_mount;
use crate::common::script::Scripts;
use crate::common::simulated::SimulatedCluster;

const TOP: &str = "spring:\n  kafka:\n    bootstrap-servers: TOP\n";
const OTHER: &str = "spring.kafka.bootstrapServers: OTHER\n";

/// Reads with these files, of which the first is SOURCE. Returns the name of the cluster that has answered, and the messages.
fn read(
    files: &[(&str, &str)],
    variable: Option<(&'static str, &str)>,
    words: &[&str],
) -> (&'static str, String) {
    let [top, other] = [1, 2].map(|records| {
        let cluster = SimulatedCluster::start(1, 1);
        cluster.fill(0, 0..records, 0);
        cluster.spec().replace("kafka://", "")
    });
    let expand = |text: &str| text.replace("TOP", &top).replace("OTHER", &other);
    let mut user = User::new();
    user.variables.extend(variable.map(|(name, value)| (name, expand(value))));
    files.iter().for_each(|(name, text)| drop(user.write(name, &expand(text))));
    let (_, output, said) = user.cat(&[words, &[files[0].0, "t/0/log"]].concat());
    (["none", "TOP", "OTHER"][output.lines().count()], said)
}

#[test]
fn the_documents_of_active_profiles_count() {
    for (profiles, condition, expected) in [
        ("active: [eu, prod]", "prod", "OTHER"),
        ("active: dev", "prod", "TOP"),
        ("active: '${STAGE:prod}'", "[test, prod]", "OTHER"),
        ("active: 'prod,eu'", "'prod & !(us | eu)'", "TOP"),
        ("active: prod", "'prod & !(us | eu)'", "OTHER"),
        ("active: live, group: {live: [my-kafka, live]}", "my-kafka", "OTHER"),
        ("include: prod, active: eu", "prod", "OTHER"),
        ("default: prod", "prod", "OTHER"),
        ("", "default", "OTHER"),
        ("active: dev", "", "OTHER"),
        ("", "'!prod'", "OTHER"),
        ("", "'(prod'", "none"),
    ] {
        let text = format!(
            "{TOP}  profiles: {{{profiles}}}\n---\nspring.config.activate.on-profile: {condition}\n{OTHER}"
        );
        let (cluster, said) = read(&[("application.yml", &text)], None, &[]);
        assert_eq!(
            (cluster, said.lines().count()),
            (expected, usize::from(expected != "TOP")),
            "{text}: {said}"
        );
    }
}

#[test]
fn documents_of_properties_may_have_any_line_ends() {
    let text =
        format!("spring.kafka.bootstrap-servers=TOP\n#---\nspring.config.activate.on-profile=prod\n{OTHER}");
    for end in ["\n", "\r\n", "\r"] {
        assert_eq!(
            read(&[("application.properties", &text.replace('\n', end))], None, &[]).0,
            "TOP",
            "{end:?}"
        );
    }
}

#[test]
fn the_environment_and_the_command_line_choose_the_file_of_a_profile() {
    let files =
        [("app.yml", TOP), ("app-prod.properties", "\u{feff}spring.kafka.bootstrap-servers[0]=OTHER\r\n")];
    let prod = Some(("SPRING_PROFILES_ACTIVE", "prod"));
    let (cluster, said) = read(&files, prod, &[]);
    assert!(cluster == "OTHER" && said.contains("the profile prod is active"), "{said}");
    assert_eq!(read(&files, None, &["-Xspring.profiles.active=prod"]), ("OTHER", String::new()));
    assert_eq!(read(&files, prod, &["-Xspring.profiles.active=default"]), ("TOP", String::new()));
    assert_eq!(read(&[("app-dev.yml", TOP), files[1]], prod, &[]).0, "TOP");
    let (cluster, said) = read(&files, None, &["-Xspring.profiles.active=prdo"]);
    assert!(cluster == "none" && said.contains("has the profile prdo"), "{said}");
}

#[test]
fn settings_that_may_name_other_brokers_are_not_ignored_in_silence() {
    for (more, variable) in [
        ("  config.import: optional:more.yml", None),
        ("    producer.bootstrap-servers: OTHER", None),
        ("", Some(("SPRING_KAFKA_BOOTSTRAP_SERVERS", "OTHER"))),
    ] {
        let (cluster, said) = read(&[("application.yml", &format!("{TOP}{more}"))], variable, &[]);
        assert!(cluster == "TOP" && said.contains("is ignored, so the brokers are 127.0.0.1:"), "{said}");
    }
}

#[test]
fn a_mount_names_the_profile_before_it_goes_to_the_background() {
    if !can_mount() {
        return;
    }
    let cluster = SimulatedCluster::start(1, 1);
    let brokers = cluster.spec().replace("kafka://", "");
    let scripts = Scripts::new();
    std::fs::write(scripts.path("app.yml"), TOP.replace("TOP", "127.0.0.1:1")).unwrap();
    std::fs::write(scripts.path("app-prod.yml"), OTHER.replace("OTHER", &brokers)).unwrap();
    let said = scripts.succeed(
        "mkdir m; SPRING_PROFILES_ACTIVE=prod topicfs mount --log-file log app.yml m 2>&1; topicfs umount m",
    );
    assert!(said.contains(&format!("the profile prod is active, so the brokers are {brokers}")), "{said}");
}
