// An HTTPS client on Java's own TLS. Usage: java Client CA_FILE NAME PORT
// Connects to 127.0.0.1, verifies the certificate for NAME, and prints the start of the response.

import java.io.FileInputStream;
import java.net.Socket;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

public class Client {
    public static void main(String[] args) throws Exception {
        var authority = CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(args[0]));
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        store.setCertificateEntry("rusty-kv", authority);
        var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);

        int port = Integer.parseInt(args[2]);
        var tcp = new Socket("127.0.0.1", port);
        var tls = (SSLSocket) context.getSocketFactory().createSocket(tcp, args[1], port, true);
        var parameters = tls.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        tls.setSSLParameters(parameters);
        try {
            tls.startHandshake();
        } catch (SSLHandshakeException error) {
            System.out.println("handshake: " + error.getMessage());
            System.exit(1);
        }
        tls.getOutputStream().write("GET / HTTP/1.0\r\n\r\n".getBytes());
        System.out.println(new String(tls.getInputStream().readNBytes(12)));
    }
}
