// Reads one case per line from standard input, and prints Kafka's result for each. Null means rejected.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.security.Signature;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;
import org.jose4j.jwk.JsonWebKeySet;
import org.jose4j.jwk.PublicJsonWebKey;

static final Base64.Encoder BASE64 = Base64.getUrlEncoder().withoutPadding();
static KeyPair key;
static String keySetUrl;

void main(String[] arguments) throws Exception {
    KeyPairGenerator generator = KeyPairGenerator.getInstance("RSA");
    generator.initialize(2048);
    key = generator.generateKeyPair();
    Path keySet = Files.createTempFile("keys", ".json");
    keySet.toFile().deleteOnExit();
    Files.writeString(keySet, new JsonWebKeySet(PublicJsonWebKey.Factory.newPublicJwk(key.getPublic())).toJson());
    keySetUrl = keySet.toUri().toURL().toString();
    System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", keySetUrl);

    ObjectMapper json = new ObjectMapper();
    for (String line : new String(System.in.readAllBytes(), StandardCharsets.UTF_8).split("\n")) {
        System.out.write(json.writeValueAsBytes(evaluate(json.readTree(line))));
        System.out.println();
    }
    System.out.flush();
}

static Object evaluate(JsonNode input) throws Exception {
    String text = input.get("input").asText();
    try {
        return switch (input.get("kind").asText()) {
            case "subjects" -> new X500Principal(HexFormat.of().parseHex(text)).getName();
            case "addresses" -> InetAddress.getByAddress(HexFormat.of().parseHex(text)).getHostAddress();
            case "jaas" -> users(text);
            case "rules" -> mapped(text, input.get("names"));
            case "tokens" -> subject(input.get("header").asText(), text, input.get("audience").asText());
            default -> throw new AssertionError("unknown kind in " + input);
        };
    } catch (RuntimeException rejected) {
        return null;
    }
}

static List<AppConfigurationEntry> entries(String text) {
    return JaasContext.loadClientContext(Map.of("sasl.jaas.config", new Password(text))).configurationEntries();
}

static Map<String, Object> users(String text) {
    Map<String, Object> users = new TreeMap<>();
    entries(text).get(0).getOptions().forEach((name, value) -> {
        if (name != null && name.startsWith("user_")) users.put(name.substring("user_".length()), value);
    });
    return users;
}

static List<String> mapped(String rules, JsonNode names) {
    SslPrincipalMapper mapper = SslPrincipalMapper.fromRules(rules);
    List<String> users = new ArrayList<>();
    for (JsonNode name : names) {
        try {
            users.add(mapper.getName(name.asText()));
        } catch (Exception rejected) {
            users.add(null);
        }
    }
    return users;
}

static String subject(String header, String claims, String audience) throws Exception {
    String signed = encode("{\"alg\":\"RS256\"" + header + "}") + "." + encode(claims);
    Signature signature = Signature.getInstance("SHA256withRSA");
    signature.initSign(key.getPrivate());
    signature.update(signed.getBytes(StandardCharsets.UTF_8));
    Map<String, Object> settings = new HashMap<>(Map.of("sasl.oauthbearer.jwks.endpoint.url", keySetUrl));
    settings.put("sasl.oauthbearer.allow.unverified.issuer", true);
    settings.put("sasl.oauthbearer.allow.unverified.audience", audience.isEmpty());
    if (!audience.isEmpty()) settings.put("sasl.oauthbearer.expected.audience", audience);
    String entry = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;";
    BrokerJwtValidator validator = new BrokerJwtValidator();
    validator.configure(new ConfigDef().withClientSaslSupport().parse(settings), "OAUTHBEARER", entries(entry));
    return validator.validate(signed + "." + BASE64.encodeToString(signature.sign())).principalName();
}

static String encode(String text) {
    return BASE64.encodeToString(text.getBytes(StandardCharsets.UTF_8));
}
