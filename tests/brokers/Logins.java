// Logins for the tests of tests/connect: Java's client with a client's file, and a stand-in for Amazon MSK's check of IAM.
//
// The stand-in signs each request again with AWS's own signer. The secret key of the id ID is "secret/of+ID", and ID is the principal.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.FileInputStream;
import java.net.URI;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.security.Provider;
import java.security.Security;
import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.*;
import javax.security.auth.callback.*;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.sasl.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.*;
import org.apache.kafka.common.security.oauthbearer.internals.secured.BasicOAuthBearerToken;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import software.amazon.awssdk.auth.credentials.*;
import software.amazon.awssdk.auth.signer.Aws4Signer;
import software.amazon.awssdk.auth.signer.params.Aws4PresignerParams;
import software.amazon.awssdk.http.*;
import software.amazon.awssdk.regions.Region;

public class Logins {
    /** "ID REGION HOST" of the last login with IAM. */
    static volatile String last = "";

    static Admin admin(String file) throws Exception {
        var properties = new Properties();
        try (var in = new FileInputStream(file)) { properties.load(in); }
        return Admin.create(properties);
    }

    static String connect(String file) throws Exception {
        try (var admin = admin(file)) { return Driver.q(admin.describeCluster().clusterId().get()); }
    }

    static String delegationToken(String file) throws Exception {
        try (var admin = admin(file)) {
            var token = admin.createDelegationToken().delegationToken().get();
            return "[" + Driver.q(token.tokenInfo().tokenId()) + "," + Driver.q(token.hmacAsBase64String()) + "]";
        }
    }

    /** Checks the parameters of a presigned request, whose names are in lower case. Returns the principal. */
    static String check(String host, Map<String, String> given) {
        String[] scope = given.get("x-amz-credential").split("/");
        String id = scope[0], secret = "secret/of+" + id, session = given.get("x-amz-security-token");
        var time = LocalDateTime.parse(given.get("x-amz-date"), DateTimeFormatter.ofPattern("yyyyMMdd'T'HHmmss'Z'")).toInstant(ZoneOffset.UTC);
        var request = SdkHttpFullRequest.builder().method(SdkHttpMethod.GET).protocol("https").host(host).encodedPath("/")
            .putRawQueryParameter("Action", "kafka-cluster:Connect").build();
        var signing = Aws4PresignerParams.builder().signingName("kafka-cluster").signingRegion(Region.of(scope[2]))
            .awsCredentials(session == null ? AwsBasicCredentials.create(id, secret) : AwsSessionCredentials.create(id, secret, session))
            .signingClockOverride(Clock.fixed(time, ZoneOffset.UTC)).expirationTime(time.plusSeconds(Long.parseLong(given.get("x-amz-expires")))).build();
        var signed = Aws4Signer.create().presign(request, signing).rawQueryParameters();
        boolean isEqual = signed.entrySet().stream().allMatch(e -> e.getValue().get(0).equals(given.get(e.getKey().toLowerCase())));
        if (!isEqual || !given.containsKey("user-agent")) throw new SaslAuthenticationException("[" + UUID.randomUUID() + "]: Access denied");
        last = id + " " + scope[2] + " " + host;
        return id;
    }

    /** The broker's login module for AWS_MSK_IAM. Loading it registers the mechanism. */
    public static class Module extends PlainLoginModule {
        static {
            Security.addProvider(new Provider("MSK stand-in", "1", "") {{ put("SaslServerFactory.AWS_MSK_IAM", Server.class.getName()); }});
        }
    }

    public static class Server implements SaslServer, SaslServerFactory {
        String principal;

        public byte[] evaluateResponse(byte[] message) throws SaslException {
            Map<String, String> given;
            try {
                given = new ObjectMapper().readValue(message, Map.class);
            } catch (java.io.IOException e) {
                throw new SaslException("no JSON", e);
            }
            if (!"2020_10_22".equals(given.get("version"))) throw new SaslException("another version");
            principal = check(given.get("host"), given);
            return "{\"version\":\"2020_10_22\",\"request-id\":\"1\"}".getBytes(StandardCharsets.UTF_8);
        }

        public SaslServer createSaslServer(String mechanism, String protocol, String name, Map<String, ?> properties, CallbackHandler handler) { return new Server(); }
        public String[] getMechanismNames(Map<String, ?> properties) { return new String[]{getMechanismName()}; }
        public String getMechanismName() { return "AWS_MSK_IAM"; }
        public boolean isComplete() { return principal != null; }
        public String getAuthorizationID() { return principal; }
        public byte[] unwrap(byte[] bytes, int start, int length) { throw new IllegalStateException(); }
        public byte[] wrap(byte[] bytes, int start, int length) { throw new IllegalStateException(); }
        public Object getNegotiatedProperty(String name) { return null; }
        public void dispose() {}
    }

    /** The broker's callback handler for IAM over OAUTHBEARER. */
    public static class Handler implements AuthenticateCallbackHandler {
        public void handle(Callback[] callbacks) throws UnsupportedCallbackException {
            if (!(callbacks[0] instanceof OAuthBearerValidatorCallback callback)) throw new UnsupportedCallbackException(callbacks[0]);
            var url = URI.create(new String(Base64.getUrlDecoder().decode(callback.tokenValue()), StandardCharsets.UTF_8));
            var given = new HashMap<String, String>();
            for (String pair : url.getRawQuery().split("&")) given.put(pair.split("=")[0].toLowerCase(), URLDecoder.decode(pair.split("=")[1], StandardCharsets.UTF_8));
            long now = System.currentTimeMillis();
            callback.token(new BasicOAuthBearerToken(callback.tokenValue(), Set.of(), now + 900_000, check(url.getHost(), given), now));
        }

        public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> entries) {}
        public void close() {}
    }
}
