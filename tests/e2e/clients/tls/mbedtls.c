// An HTTPS client on mbedTLS, the library of the ESP32. Usage: mbedtls CA_FILE NAME PORT
// Connects to 127.0.0.1, verifies the certificate for NAME, and prints the start of the response.

#include <mbedtls/ctr_drbg.h>
#include <mbedtls/entropy.h>
#include <mbedtls/error.h>
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <stdio.h>
#include <stdlib.h>

static int check(const char *step, int result) {
    if (result < 0) {
        char text[200];
        mbedtls_strerror(result, text, sizeof text);
        printf("%s: %s\n", step, text);
        exit(1);
    }
    return result;
}

int main(int argc, char **argv) {
    static const unsigned char request[] = "GET / HTTP/1.0\r\n\r\n";
    mbedtls_entropy_context entropy;
    mbedtls_ctr_drbg_context random;
    mbedtls_x509_crt authority;
    mbedtls_ssl_config config;
    mbedtls_ssl_context tls;
    mbedtls_net_context socket;
    unsigned char response[13] = {0};
    if (argc != 4) return 2;

    mbedtls_entropy_init(&entropy);
    mbedtls_ctr_drbg_init(&random);
    check("seed", mbedtls_ctr_drbg_seed(&random, mbedtls_entropy_func, &entropy, NULL, 0));
    mbedtls_x509_crt_init(&authority);
    check("cannot load the CA", mbedtls_x509_crt_parse_file(&authority, argv[1]));

    mbedtls_ssl_config_init(&config);
    check("configure", mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT,
                                                   MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT));
    mbedtls_ssl_conf_authmode(&config, MBEDTLS_SSL_VERIFY_REQUIRED);
    mbedtls_ssl_conf_ca_chain(&config, &authority, NULL);
    mbedtls_ssl_conf_rng(&config, mbedtls_ctr_drbg_random, &random);
    mbedtls_ssl_init(&tls);
    check("configure", mbedtls_ssl_setup(&tls, &config));
    check("configure", mbedtls_ssl_set_hostname(&tls, argv[2]));

    mbedtls_net_init(&socket);
    check("connect", mbedtls_net_connect(&socket, "127.0.0.1", argv[3], MBEDTLS_NET_PROTO_TCP));
    mbedtls_ssl_set_bio(&tls, &socket, mbedtls_net_send, mbedtls_net_recv, NULL);
    check("handshake", mbedtls_ssl_handshake(&tls));
    check("write", mbedtls_ssl_write(&tls, request, sizeof request - 1));
    check("read", mbedtls_ssl_read(&tls, response, sizeof response - 1));
    printf("%s\n", response);
    return 0;
}
