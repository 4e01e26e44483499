#include "video/rtsp/connection.h"

#include <arpa/inet.h>
#include <poll.h>
#include <unistd.h>

#include "core/base/clock.h"

#define POLL_MS          100
#define READ_BYTES       65536
#define UDP_BUFFER_BYTES (4 << 20) /* a key frame arrives at once */
#define BIND_ATTEMPTS    100

static int on_progress(void *input, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    (void)a, (void)b, (void)c, (void)d;
    return input_is_interrupted(input);
}

static void configure_tls(CURL *curl, const struct input *input)
{
    const char *authorities = input_setting(input, "ca_file", input_setting(input, "cafile", NULL));
    (void)curl_easy_setopt(curl, CURLOPT_SSL_ENABLE_ALPN, 0L);
    (void)curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, input->verifies ? 1L : 0L);
    (void)curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, input->verifies ? 2L : 0L);
    (void)curl_easy_setopt(curl, CURLOPT_SSLCERT, input_setting(input, "cert_file", NULL));
    (void)curl_easy_setopt(curl, CURLOPT_SSLKEY, input_setting(input, "key_file", NULL));
    if (authorities != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, authorities);
        (void)curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    }
}

static enum input_result explain(struct rtsp_connection *self, CURLcode code)
{
    long error = 0;
    (void)curl_easy_getinfo(self->curl, CURLINFO_OS_ERRNO, &error);
    /* Another client may accept an old version of TLS, or an unusual host name. */
    self->input->unreachable = code != CURLE_SSL_CONNECT_ERROR && code != CURLE_URL_MALFORMAT;
    if (code == CURLE_PEER_FAILED_VERIFICATION)
        return input_refuse(self->input, "the camera's certificate is not trusted, or is for another name, so no "
                                         "password was sent; " INPUT_TRUST_ADVICE);
    if (code == CURLE_SSL_CACERT_BADFILE || code == CURLE_SSL_CERTPROBLEM)
        return input_refuse(self->input, "--input-options: cannot read %s as PEM",
                            code == CURLE_SSL_CERTPROBLEM ? "cert_file or key_file" : "ca_file");
    if (code != CURLE_SSL_CONNECT_ERROR)
        return input_explain(self->input, AVERROR(error != 0 ? (int)error : EIO));
    (void)input_refuse(self->input, "the TLS handshake failed; check that this is the camera's port for rtsps");
    return INPUT_UNSUPPORTED;
}

static void append_host(struct bytes *out, const char *prefix, const char *host, int port)
{
    const bool v6 = strchr(host, ':') != NULL;
    cli_must_status(bytes_printf(out, "%s%s%s%s:%d", prefix, v6 ? "[" : "", host, v6 ? "]" : "", port));
}

enum input_result rtsp_connect(struct rtsp_connection *self, const char *host, int port, bool secure)
{
    CURL *curl = self->curl = cli_must(curl_easy_init());
    struct bytes url = {0}, target = {0};
    /* libcurl only connects, so the scheme just selects TLS. */
    append_host(&url, secure ? "https://" : "http://", input_setting(self->input, "verifyhost", host), port);
    append_host(&target, "::", host, port);
    struct curl_slist *targets = cli_must(curl_slist_append(NULL, cli_text(&target)));
    (void)curl_easy_setopt(curl, CURLOPT_URL, cli_text(&url));
    (void)curl_easy_setopt(curl, CURLOPT_CONNECT_TO, targets);
    (void)curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_PROXY, "");
    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    (void)curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    (void)curl_easy_setopt(curl, CURLOPT_XFERINFODATA, self->input);
    configure_tls(curl, self->input);
    CURLcode code = curl_easy_perform(curl);
    if (code == CURLE_OK)
        code = curl_easy_getinfo(curl, CURLINFO_ACTIVESOCKET, &self->socket);
    (void)curl_easy_setopt(curl, CURLOPT_CONNECT_TO, NULL);
    curl_slist_free_all(targets);
    bytes_free(&target);
    bytes_free(&url);
    self->secure = secure;
    cli_must_status(bytes_reserve(&self->received, READ_BYTES));
    return code == CURLE_OK ? INPUT_OK : explain(self, code);
}

enum input_result rtsp_send(struct rtsp_connection *self, const struct bytes *data)
{
    for (size_t done = 0; done < data->size;) {
        size_t sent = 0;
        const CURLcode code = curl_easy_send(self->curl, data->data + done, data->size - done, &sent);
        if (code != CURLE_OK && (code != CURLE_AGAIN || input_is_interrupted(self->input)))
            return input_explain(self->input, AVERROR(EPIPE));
        if (code == CURLE_AGAIN)
            (void)poll(&(struct pollfd){self->socket, POLLOUT, 0}, 1, POLL_MS);
        done += sent;
    }
    return INPUT_OK;
}

static CURLcode read_more(struct rtsp_connection *self)
{
    struct bytes *received = &self->received;
    received->size -= self->consumed;
    memmove(received->data, received->data + self->consumed, received->size);
    self->consumed = 0;
    cli_must_status(bytes_reserve(received, READ_BYTES));
    size_t size = 0;
    const CURLcode code = curl_easy_recv(self->curl, received->data + received->size, READ_BYTES, &size);
    received->size += size;
    self->arrival_ns = (int64_t)clock_realtime_ns();
    return code == CURLE_OK && size == 0 ? CURLE_RECV_ERROR : code;
}

static bool is_same_host(const union socket_address *a, const union socket_address *b)
{
    return a->any.sa_family == AF_INET ? a->v4.sin_addr.s_addr == b->v4.sin_addr.s_addr
                                       : IN6_ARE_ADDR_EQUAL(&a->v6.sin6_addr, &b->v6.sin6_addr);
}

static void read_datagram(struct rtsp_connection *self, int channel, struct rtsp_message *out)
{
    union socket_address from = {.v6 = {0}};
    const ssize_t size =
        recvfrom(self->udp[channel], self->datagram, sizeof(self->datagram), 0, &from.any, &(socklen_t){sizeof(from)});
    self->arrival_ns = (int64_t)clock_realtime_ns();
    if (size > 0 && (is_same_host(&from, &self->sender) || is_same_host(&from, &self->source)))
        *out = (struct rtsp_message){RTSP_PACKET, channel, .body = {self->datagram, (size_t)size}};
}

enum input_result rtsp_receive(struct rtsp_connection *self, bool with_udp, struct rtsp_message *out)
{
    for (;;) {
        const struct bytes *received = &self->received;
        const size_t size =
            rtsp_message_parse(received->data + self->consumed, received->size - self->consumed, self->channel, out);
        self->consumed += size;
        if (size > 0)
            return INPUT_OK;
        out->kind = RTSP_JUNK;
        if (input_is_interrupted(self->input))
            return input_explain(self->input, AVERROR_EXIT);
        CURLcode code = self->secure ? read_more(self) : CURLE_AGAIN; /* TLS has a buffer of its own */
        if (code == CURLE_AGAIN) {
            struct pollfd ready[] = {{self->socket, POLLIN, 0}, {self->udp[0], POLLIN, 0}, {self->udp[1], POLLIN, 0}};
            if (poll(ready, with_udp && self->uses_udp ? 3 : 1, POLL_MS) <= 0)
                return INPUT_OK;
            if (ready[1].revents != 0 || ready[2].revents != 0) {
                read_datagram(self, ready[2].revents != 0, out);
                return INPUT_OK;
            }
            code = read_more(self);
        }
        if (code != CURLE_OK && code != CURLE_AGAIN)
            return input_explain(self->input, AVERROR(ECONNRESET));
    }
}

static in_port_t *port_of(union socket_address *address)
{
    return address->any.sa_family == AF_INET ? &address->v4.sin_port : &address->v6.sin6_port;
}

/* Binds to the connection's own address. `*port` may be 0. Returns the socket, or -1. */
static int open_udp(const struct rtsp_connection *self, int *port)
{
    union socket_address own = {.v6 = {0}};
    socklen_t size = sizeof(own);
    if (getsockname(self->socket, &own.any, &size) != 0)
        return -1;
    *port_of(&own) = htons((uint16_t)*port);
    const int fd = socket(own.any.sa_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    if (bind(fd, &own.any, size) != 0 || getsockname(fd, &own.any, &size) != 0) {
        (void)close(fd);
        return -1;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){UDP_BUFFER_BYTES}, sizeof(int));
    *port = ntohs(*port_of(&own));
    return fd;
}

enum input_result rtsp_bind_udp(struct rtsp_connection *self, int *out_port)
{
    for (int attempt = 0; attempt < BIND_ATTEMPTS; attempt++) {
        int port = 0;
        const int first = open_udp(self, &port);
        if (first < 0)
            break;
        const int second = open_udp(self, &(int){port ^ 1});
        if (second >= 0) {
            self->udp[port % 2] = first;
            self->udp[1 - port % 2] = second;
            self->uses_udp = true;
            *out_port = port & ~1;
            return INPUT_OK;
        }
        (void)close(first);
    }
    return input_explain(self->input, AVERROR(errno));
}

void rtsp_connect_udp(struct rtsp_connection *self, const char *transport)
{
    union socket_address *sender = &self->sender;
    (void)getpeername(self->socket, &sender->any, &(socklen_t){sizeof(*sender)});
    self->source = *sender;
    const char *source = strstr(transport, "source=");
    char host[INET6_ADDRSTRLEN];
    if (source != NULL && sscanf(source, "source=%45[^;]", host) == 1)
        (void)inet_pton(sender->any.sa_family, host,
                        sender->any.sa_family == AF_INET ? (void *)&self->source.v4.sin_addr
                                                         : &self->source.v6.sin6_addr);
    const char *ports = strcasestr(transport, "server_port=");
    if (ports != NULL) {
        self->sender_ports[0] = rtsp_parameter(ports, "=", 0);
        self->sender_ports[1] = rtsp_parameter(ports, "-", self->sender_ports[0] + 1);
    }
    /* An empty packet and an empty receiver report open the way through a NAT or firewall. */
    rtsp_send_udp(self, 0, (const uint8_t[12]){0x80}, 12);
    rtsp_send_udp(self, 1, (const uint8_t[8]){0x80, 201, 0, 1}, 8);
}

void rtsp_send_udp(struct rtsp_connection *self, int channel, const void *data, size_t size)
{
    union socket_address target = self->sender;
    if (self->sender_ports[channel] == 0)
        return;
    *port_of(&target) = htons((uint16_t)self->sender_ports[channel]);
    (void)sendto(self->udp[channel], data, size, 0, &target.any, sizeof(target));
}

void rtsp_disconnect(struct rtsp_connection *self)
{
    for (int channel = 0; channel < 2 && self->uses_udp; channel++)
        (void)close(self->udp[channel]);
    curl_easy_cleanup(self->curl);
    bytes_free(&self->received);
    *self = (struct rtsp_connection){.input = self->input};
}
