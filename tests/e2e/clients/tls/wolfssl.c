// An HTTPS client on wolfSSL. Usage: wolfssl CA_FILE NAME PORT
// Connects to 127.0.0.1, verifies the certificate for NAME, and prints the start of the response.

// The options of the library's build must precede its other headers.
#include <wolfssl/options.h>

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <wolfssl/ssl.h>

static int fail(const char *step, int error) {
    printf("%s: %d %s\n", step, error, wolfSSL_ERR_reason_error_string(error));
    return 1;
}

int main(int argc, char **argv) {
    static const char request[] = "GET / HTTP/1.0\r\n\r\n";
    char response[13] = {0};
    if (argc != 4) return 2;

    wolfSSL_Init();
    WOLFSSL_CTX *context = wolfSSL_CTX_new(wolfSSLv23_client_method());
    int loaded = wolfSSL_CTX_load_verify_locations(context, argv[1], NULL);
    if (loaded != WOLFSSL_SUCCESS) return fail("cannot load the CA", loaded);
    wolfSSL_CTX_set_verify(context, WOLFSSL_VERIFY_PEER, NULL);

    struct sockaddr_in address = {AF_INET, htons(atoi(argv[3])), {htonl(INADDR_LOOPBACK)}};
    int tcp = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(tcp, (struct sockaddr *)&address, sizeof address) != 0) return fail("connect", 0);
    WOLFSSL *tls = wolfSSL_new(context);
    wolfSSL_set_fd(tls, tcp);
    wolfSSL_UseSNI(tls, WOLFSSL_SNI_HOST_NAME, argv[2], strlen(argv[2]));
    wolfSSL_check_domain_name(tls, argv[2]);
    if (wolfSSL_connect(tls) != WOLFSSL_SUCCESS) return fail("handshake", wolfSSL_get_error(tls, -1));
    if (wolfSSL_write(tls, request, sizeof request - 1) <= 0) return fail("write", wolfSSL_get_error(tls, -1));
    if (wolfSSL_read(tls, response, sizeof response - 1) <= 0) return fail("read", wolfSSL_get_error(tls, -1));
    printf("%s\n", response);
    return 0;
}
