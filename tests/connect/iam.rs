//! Logins with AWS IAM. A real broker checks each signature with AWS's own signer, see `tests/brokers/Logins.java`.

use std::sync::mpsc::Receiver;

use super::user::{KEEP, RECORD, User};
use crate::common::fake_server;
use crate::common::kafka::{Broker, Kafka, free_ports};
use crate::common::mounted::{self, Mounted, wait_until};

const HOST: &str = "b-1.demo.c2.kafka.eu-west-1.amazonaws.com";
const IAM: &str = "sasl.mechanism=AWS_MSK_IAM\n\
                   sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler\n\
                   sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required";
const BEARER: &str = "sasl.mechanism=OAUTHBEARER\n\
                      sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler\n\
                      sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";

struct Lab {
    kafka: Kafka,
    user: User,
    port: u16,
    /// A second listener, which advertises [`HOST`].
    named_port: u16,
}

#[test]
#[ignore = "needs a JVM"]
fn both_mechanisms_are_signed_with_credentials_from_the_usual_places() {
    let Some(mut kafka) = Kafka::start() else { return };
    let [plain, port, named_port, controller] = free_ports();
    let mut properties = format!(
        "listeners=PLAINTEXT://127.0.0.1:{plain},IAM://127.0.0.1:{port},NAMED://127.0.0.1:{named_port},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{plain},IAM://localhost:{port},NAMED://{HOST}:9098\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IAM:SASL_PLAINTEXT,NAMED:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\nsasl.enabled.mechanisms=AWS_MSK_IAM,OAUTHBEARER\n\
         listener.name.iam.aws_msk_iam.connections.max.reauth.ms=5000\n"
    );
    for listener in ["listener.name.iam", "listener.name.named"] {
        properties += &format!(
            "{listener}.aws_msk_iam.sasl.jaas.config=Logins$Module required;\n\
             {listener}.oauthbearer.sasl.server.callback.handler.class=Logins$Handler\n\
             {listener}.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n"
        );
    }
    let broker = Broker::with(&mut kafka, &properties);
    broker.start(&mut kafka);
    let boot = format!("127.0.0.1:{plain}");
    kafka.run(&["create", &boot, "t", "1", KEEP]);
    kafka.run(&["produce", &boot, "t", "1"]);
    let mut lab = Lab { kafka, user: User::new(), port, named_port };
    lab.signatures();
    lab.profiles();
    lab.services();
    lab.renewal(&boot);
    broker.stop(&mut lab.kafka);
}

/// Starts a service of AWS that gives one answer. Returns its URL and the request.
fn service(status: u16, body: &str) -> (String, Receiver<String>) {
    let (port, requests) = fake_server::start(vec![format!("HTTP/1.1 {status} Status\r\n\r\n{body}")], None);
    (format!("http://127.0.0.1:{port}"), requests)
}

fn sts(action: &str, id: &str) -> (String, Receiver<String>) {
    let credentials = format!(
        "<Credentials><AccessKeyId>{id}</AccessKeyId><SecretAccessKey>secret/of+{id}</SecretAccessKey>\
         <SessionToken>se/ss+ion=</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials>"
    );
    service(
        200,
        &format!("<{action}Response><{action}Result>{credentials}</{action}Result></{action}Response>"),
    )
}

impl Lab {
    fn file(&self, mechanism: &str, options: &str) -> String {
        let text = format!(
            "bootstrap.servers=localhost:{}\nsecurity.protocol=SASL_PLAINTEXT\n{mechanism} {options};\n",
            self.port
        );
        self.user.write("client.properties", &text).to_str().unwrap().to_owned()
    }

    fn set(&mut self, variables: &[(&'static str, &str)]) {
        let all = [&[("AWS_REGION", "us-west-2")], variables].concat();
        self.user.variables = all.into_iter().map(|(name, value)| (name, self.user.expand(value))).collect();
    }

    fn last_login(&mut self) -> String {
        self.kafka.run(&["last-login"]).as_str().unwrap().to_owned()
    }

    #[track_caller]
    fn logs_in_as(&mut self, options: &str, id: &str) {
        self.user.reads(&[&self.file(IAM, options)]);
        assert_eq!(self.last_login(), format!("{id} us-west-2 localhost"));
    }

    fn signatures(&mut self) {
        let keys = |secret| {
            [
                ("AWS_ACCESS_KEY_ID", "ENV"),
                ("AWS_SECRET_ACCESS_KEY", secret),
                ("AWS_SESSION_TOKEN", "to/k+n= ~"),
            ]
        };
        let redirect = format!("connect_to={HOST}:9098=127.0.0.1:{}", self.named_port);
        for (mechanism, host, named) in [
            (IAM, "localhost", HOST),
            (BEARER, "kafka.us-west-2.amazonaws.com", "kafka.eu-west-1.amazonaws.com"),
        ] {
            // AWS's own client shows that the stand-in accepts the right signatures.
            let file = self.file(mechanism, "");
            self.kafka.run(&["connect", &file]);
            assert_eq!(self.last_login(), format!("JAVA us-west-2 {host}"));
            self.set(&keys("secret/of+ENV"));
            self.user.reads(&[&file]);
            assert_eq!(self.last_login(), format!("ENV us-west-2 {host}"));
            self.user.reads(&["--command-config", &file, "-o", &redirect, &format!("kafka://{HOST}:9098")]);
            assert_eq!(self.last_login(), format!("ENV eu-west-1 {named}"));
            self.set(&keys("bad-secret"));
            self.user.fails(&[&file], "Access denied");
            self.set(&[]);
            self.user.fails(&[&file], "AWS credentials: none were found");
            self.user.variables.clear();
            self.user.fails(&[&file], "set AWS_REGION");
        }
    }

    fn profiles(&mut self) {
        let keys = |id: &str| format!("aws_access_key_id = {id}\naws_secret_access_key = secret/of+{id}\n");
        self.user.write(".aws/credentials", &format!("[ops]\n{}[other]\n{}", keys("OPS"), keys("OTHER")));
        self.user.write(
            ".aws/config",
            "[profile ops]\nregion = us-west-2\n[profile program]\ncredential_process = cat HOME/process.json\n\
             [profile sso]\nsso_start_url = https://start.test\nsso_region = us-west-2\nsso_account_id = 123456789012\nsso_role_name = Ops\n",
        );
        self.user.variables = vec![("AWS_PROFILE", "ops".to_owned())];
        self.logs_in_as("", "OPS");
        // A profile that the file names is never replaced by other credentials.
        self.set(&[("AWS_ACCESS_KEY_ID", "ENV"), ("AWS_SECRET_ACCESS_KEY", "secret/of+ENV")]);
        self.logs_in_as("awsProfileName=\"other\"", "OTHER");
        self.user.fails(&[&self.file(IAM, "awsProfileName=missing")], "AWS credentials: ");
    }

    fn services(&mut self) {
        let role = "arn:aws:iam::123456789012:role/reader";
        let assume =
            format!("awsRoleArn=\"{role}\" awsRoleExternalId=\"my-secret\" awsStsRegion=\"us-west-2\"");
        let (url, requests) = sts("AssumeRole", "ROLE0123456789ABCDEF");
        self.set(&[("AWS_PROFILE", "ops"), ("AWS_ENDPOINT_URL_STS", &url)]);
        self.logs_in_as(&assume, "ROLE0123456789ABCDEF");
        let request = requests.recv().unwrap();
        for part in ["Credential=OPS/", "/us-west-2/sts/", "RoleSessionName=topicfs", "ExternalId=my-secret"]
        {
            assert!(request.contains(part), "{part}: {request}");
        }
        let (url, _requests) = service(
            403,
            "<ErrorResponse><Error><Code>A</Code><Message>my-secret</Message></Error></ErrorResponse>",
        );
        self.set(&[("AWS_PROFILE", "ops"), ("AWS_ENDPOINT_URL_STS", &url)]);
        self.user.fails(&[&self.file(IAM, &assume)], "HTTP status 403");

        let (url, requests) = sts("AssumeRoleWithWebIdentity", "POD0123456789ABCDEFG");
        self.user.write("identity", "pod-token");
        self.set(&[
            ("AWS_ROLE_ARN", role),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "HOME/identity"),
            ("AWS_ENDPOINT_URL_STS", &url),
        ]);
        self.logs_in_as("", "POD0123456789ABCDEFG");
        assert!(requests.recv().unwrap().contains("WebIdentityToken=pod-token"));

        let credentials = r#"{"accessKeyId":"SSO","secretAccessKey":"secret/of+SSO","sessionToken":"s","expiration":4102444800000}"#;
        let (url, requests) = service(200, &format!(r#"{{"roleCredentials":{credentials}}}"#));
        self.set(&[("AWS_PROFILE", "sso"), ("AWS_SSO_ENDPOINT", &url)]);
        self.user.fails(&[&self.file(IAM, "")], "sso login");
        // The name is the SHA-1 of the start URL.
        self.user.write(
            ".aws/sso/cache/66b884d22f65a5f7d190840f806cdfefb9e5e804.json",
            r#"{"accessToken":"sso-token","expiresAt":"2100-01-01T00:00:00Z"}"#,
        );
        self.logs_in_as("", "SSO");
        assert!(requests.recv().unwrap().contains("sso-token"));
    }

    /// The credentials of a mount expire, and the next ones belong to another principal.
    fn renewal(&mut self, boot: &str) {
        let issue = |lab: &Self, id: &str| {
            let expiry = jiff::Timestamp::now() + std::time::Duration::from_secs(280);
            let json = format!(
                r#"{{"Version":1,"AccessKeyId":"{id}","SecretAccessKey":"secret/of+{id}","Expiration":"{expiry}"}}"#
            );
            std::fs::rename(lab.user.write("next.json", &json), lab.user.home().join("process.json"))
                .unwrap();
        };
        issue(self, "FIRST");
        self.set(&[("AWS_PROFILE", "program")]);
        let Some(mounted) = Mounted::by(self.user.topicfs(), self.file(IAM, ""), "") else { return };
        assert_eq!(mounted::read(&mounted.path("t/0/log")), RECORD.as_bytes());
        assert!(self.last_login().starts_with("FIRST "));
        issue(self, "SECOND");
        let mut count = 1;
        wait_until("the mount has logged in again", || {
            let is_renewed = self.last_login().starts_with("SECOND ");
            self.kafka.run(&["produce", boot, "t", "1"]);
            count += 1;
            wait_until("the record arrives", || {
                std::fs::read(mounted.path("t/0/log")).unwrap() == RECORD.repeat(count).as_bytes()
            });
            is_renewed
        });
        assert!(!mounted.log().contains("AUTHENTICATION"), "{}", mounted.log());
    }
}
