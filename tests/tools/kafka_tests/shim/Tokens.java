package shim;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.security.Signature;
import java.util.Arrays;
import java.util.Base64;

/** Signs the unsecured OAUTHBEARER tokens of Kafka's tests, because a chronik server accepts only signed ones. */
public final class Tokens {
    private static final String ALGORITHM = "Ed25519";
    private static final int KEY_BYTES = 32;

    static String keySet() throws Exception {
        // The X.509 encoding ends with the key itself.
        byte[] encoded = Hooks.keyPair(ALGORITHM).getPublic().getEncoded();
        String key = encode(Arrays.copyOfRange(encoded, encoded.length - KEY_BYTES, encoded.length));
        return "{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"" + key + "\"}]}";
    }

    public static String sign(String unsecured) throws Exception {
        String signed = encode("{\"alg\":\"EdDSA\"}".getBytes(US_ASCII)) + "." + unsecured.split("\\.")[1];
        Signature signature = Signature.getInstance(ALGORITHM);
        signature.initSign(Hooks.keyPair(ALGORITHM).getPrivate());
        signature.update(signed.getBytes(US_ASCII));
        return signed + "." + encode(signature.sign());
    }

    private static String encode(byte[] bytes) {
        return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
    }
}
