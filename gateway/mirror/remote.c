#include "gateway/mirror/remote__.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "core/base/http_client.h"

#define URL_BYTES_MAX      1024u
#define TOKEN_BYTES_MAX    4096u
#define CA_BYTES_MAX       (16u << 10)
#define CONNECT_TIMEOUT_S  10L
#define DEAD_LINK_MS       15000u /* without an acknowledgement of TCP */
#define KEEPALIVE_S        10L
#define SOCKET_BLOCK_BYTES (256L << 10)
#define JSON_BYTES_MAX     (64u << 10)
#define BURST_NS           NS_PER_S /* so a page within its budget never pauses */
#define SLOW_RATE          200000u  /* below it, default socket buffers hold many seconds of data */
#define SLOW_SEGMENT_BYTES 1400

static bool is_printable(const char *text, size_t size_max)
{
    size_t size = 0;
    while (text[size] > ' ' && text[size] <= '~')
        size++;
    return text[size] == '\0' && size > 0 && size <= size_max;
}

static bool url_valid(const char *url)
{
    CURLU *parsed = curl_url();
    bool valid = (strncasecmp(url, "http://", 7) == 0 || strncasecmp(url, "https://", 8) == 0) &&
                 is_printable(url, URL_BYTES_MAX) && strpbrk(url, "@?#") == NULL &&
                 curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK;
    curl_url_cleanup(parsed);
    return valid;
}

static bool trim(json_t *string)
{
    if (!json_is_string(string))
        return true;
    const struct slice text = http_client_trim(json_string_value(string));
    return json_string_setn(string, text.data, text.size) == 0;
}

bool remote__check(struct local_store *store, json_t *remote)
{
    if (!trim(json_object_get(remote, "token")) || !trim(json_object_get(remote, "url")))
        return local__no_memory(store);
    const char *url = member_text(remote, "url"), *ca = member_text(remote, "ca");
    if (!url_valid(url))
        return local__fail(store, SLUICE_INVALID,
                           "expected the other gateway's URL, such as https://centre.example:8080, without credentials "
                           "or a query");
    if (json_object_get(remote, "token") != NULL && !is_printable(member_text(remote, "token"), TOKEN_BYTES_MAX))
        return local__fail(store, SLUICE_INVALID, "token must be 1 to 4,096 ASCII characters without spaces");
    if (json_object_get(remote, "ca") == NULL)
        return true;
    if (strstr(ca, "-----BEGIN CERTIFICATE-----") == NULL || strstr(ca, "PRIVATE KEY") != NULL ||
        strlen(ca) > CA_BYTES_MAX)
        return local__fail(store, SLUICE_INVALID,
                           "ca must be at most 16 KiB of certificates in PEM, without a private key");
    return strncasecmp(url, "https", 5) == 0 || local__fail(store, SLUICE_INVALID, "ca needs a URL with https://");
}

static size_t on_read(char *buffer, size_t size, size_t count, void *arg)
{
    struct exchange *self = arg;
    size_t taken = MIN(size * count, self->request.out.size - self->held - self->sent);
    if (taken == 0)
        return self->held ? CURL_READFUNC_PAUSE : 0;
    memcpy(buffer, self->request.out.data + self->sent, taken);
    self->sent += taken;
    return taken;
}

/* libcurl starts again if a connection that it reused turns out to be closed. */
static int on_seek(void *arg, curl_off_t offset, int origin)
{
    ((struct exchange *)arg)->sent = 0;
    return offset == 0 && origin == SEEK_SET ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

static bool is_ahead(const struct exchange *self)
{
    return self->paced_ns > clock_monotonic_ns() + BURST_NS;
}

static size_t on_write(const char *data, size_t size, size_t count, void *arg)
{
    struct exchange *self = arg;
    struct emit *response = &self->response;
    if (self->receive_rate != 0) {
        uint64_t now = clock_monotonic_ns();
        self->paused = is_ahead(self);
        if (self->paused)
            return CURL_WRITEFUNC_PAUSE;
        self->paced_ns = MAX(self->paced_ns, now) + size * count * NS_PER_S / self->receive_rate;
    }
    emit_bytes(response, data, size * count);
    return response->failed || response->out.size > WIRE_BODY_BYTES_MAX ? 0 : size * count;
}

static bool is_slow(const struct exchange *self)
{
    return self->receive_rate != 0 && self->receive_rate < SLOW_RATE;
}

static int on_socket(void *arg, curl_socket_t socket, curlsocktype purpose)
{
    const struct exchange *self = arg;
    (void)purpose;
    const unsigned timeout_ms = DEAD_LINK_MS;
    (void)setsockopt(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
    /* The sender's buffer grows with the window and the segment size. If it took a minute to drain, the sender would
     * close the connection as idle. */
    if (is_slow(self)) {
        const int window = (int)self->receive_rate, segment = SLOW_SEGMENT_BYTES;
        (void)setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &window, sizeof(window));
        (void)setsockopt(socket, IPPROTO_TCP, TCP_MAXSEG, &segment, sizeof(segment));
    }
    return CURL_SOCKOPT_OK;
}

static bool set_url(CURL *curl, const struct map_mirror *end, const json_t *remote, const char *step)
{
    const char *base = member_text(remote, "url"), *prefix = member_text(end->document, "peer_prefix");
    struct emit url = {0};
    size_t size = strlen(base);
    while (size > 0 && base[size - 1] == '/')
        size--;
    emit_bytes(&url, base, size);
    emit_text(&url, end->target ? "/v1/mirror-sources?step=" : "/v1/mirror-targets?step=");
    emit_text(&url, step);
    emit_text(&url, "&name=");
    emit_text(&url, member_text(remote, "name"));
    emit_text(&url, "&prefix=");
    emit_path(&url, prefix, strlen(prefix));
    emit_char(&url, '\0');
    bool good = !url.failed && curl_easy_setopt(curl, CURLOPT_URL, (const char *)url.out.data) == CURLE_OK;
    emit_free(&url);
    return good;
}

static bool set_headers(struct exchange *self, const json_t *remote)
{
    char timeout[48], *authorization = NULL;
    /* Sluice-Timeout would include the time that the page spends on a slow link. */
    (void)snprintf(timeout, sizeof(timeout), "Sluice-Processing-Timeout: %us", STEP_TIMEOUT_S);
    if (http_client_bearer(member_text(remote, "token"), &authorization) != SLUICE_OK)
        return false;
    self->headers = curl_slist_append(NULL, "Content-Type: application/octet-stream");
    bool good = self->headers != NULL && curl_slist_append(self->headers, "Expect:") != NULL &&
                curl_slist_append(self->headers, timeout) != NULL &&
                curl_slist_append(self->headers, authorization) != NULL &&
                curl_easy_setopt(self->curl, CURLOPT_HTTPHEADER, self->headers) == CURLE_OK;
    free(authorization);
    return good;
}

/* A mirror's own certificates replace the system's. */
static bool set_ca(CURL *curl, const char *ca)
{
    struct curl_blob blob = {.data = (char *)ca, .len = strlen(ca), .flags = CURL_BLOB_COPY};
    return blob.len == 0 || (curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &blob) == CURLE_OK &&
                             curl_easy_setopt(curl, CURLOPT_CAINFO, NULL) == CURLE_OK &&
                             curl_easy_setopt(curl, CURLOPT_CAPATH, NULL) == CURLE_OK);
}

bool remote__open(struct local_store *store, const struct map_mirror *end, const char *step, struct exchange *self)
{
    const json_t *remote = json_object_get(end->document, "remote");
    CURL *curl = self->curl = curl_easy_init();
    if (curl == NULL || self->request.failed || !set_url(curl, end, remote, step) || !set_headers(self, remote))
        return local__no_memory(store);
    if (!set_ca(curl, member_text(remote, "ca")))
        return local__fail(store, SLUICE_INVALID, "ca needs a libcurl that is built with OpenSSL");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, self->error);
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_POST, 1L);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)self->request.out.size);
    curl_easy_setopt(curl, CURLOPT_READFUNCTION, on_read);
    curl_easy_setopt(curl, CURLOPT_READDATA, self);
    curl_easy_setopt(curl, CURLOPT_SEEKFUNCTION, on_seek);
    curl_easy_setopt(curl, CURLOPT_SEEKDATA, self);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_write);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, self);
    curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, SOCKET_BLOCK_BYTES);
    curl_easy_setopt(curl, CURLOPT_SOCKOPTFUNCTION, on_socket);
    curl_easy_setopt(curl, CURLOPT_SOCKOPTDATA, self);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, CONNECT_TIMEOUT_S);
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPIDLE, KEEPALIVE_S);
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPINTVL, KEEPALIVE_S / 2);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, (long)(SILENCE_S + self->extra_wait_s));
    return true;
}

void remote__release(struct exchange *self)
{
    bool was_held = self->held;
    self->held = false;
    if (was_held)
        (void)curl_easy_pause(self->curl, CURLPAUSE_CONT);
}

/* libcurl's own limit for responses reads megabytes at once, and then stays silent for minutes. */
void remote__limit_rate(struct exchange *self, uint64_t rate, bool response)
{
    self->receive_rate = response ? rate : 0;
    curl_easy_setopt(self->curl, CURLOPT_MAX_SEND_SPEED_LARGE, (curl_off_t)(response ? 0 : rate));
    if (is_slow(self))
        curl_easy_setopt(self->curl, CURLOPT_BUFFERSIZE, (long)CURL_MAX_WRITE_SIZE);
}

void remote__pace(struct exchange *self)
{
    if (self->paused && !is_ahead(self)) {
        self->paused = false;
        (void)curl_easy_pause(self->curl, CURLPAUSE_CONT);
    }
}

bool remote__refuse_foreign(struct local_store *store, long code)
{
    if (code >= 500 || code == 408 || code == 429)
        return local__fail(store, SLUICE_UNAVAILABLE, "cannot reach the other cluster: a proxy responded with %ld",
                           code);
    return local__fail(store, SLUICE_UNPROCESSABLE,
                       "the response (%ld) is not that of a Sluice gateway with mirrors; check the URL, and any proxy "
                       "or captive portal on the way",
                       code);
}

static json_t *parse_response(const struct exchange *self)
{
    if (self->response.out.size > JSON_BYTES_MAX)
        return NULL;
    return json_loadb((const char *)self->response.out.data, self->response.out.size, 0, NULL);
}

static bool fail_transfer(struct local_store *store, const struct exchange *self, CURLcode result)
{
    const char *advice = "";
    if (result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE)
        advice = "; check the URL's host name and --remote-ca";
    else if (result == CURLE_UNSUPPORTED_PROTOCOL || strstr(self->error, "wrong version number") != NULL)
        advice = "; check the URL's scheme and port";
    return local__fail(store, advice[0] != '\0' ? SLUICE_UNPROCESSABLE : SLUICE_UNAVAILABLE,
                       "cannot reach the other cluster: %s%s",
                       self->error[0] != '\0' ? self->error : curl_easy_strerror(result), advice);
}

bool remote__succeeded(struct local_store *store, const struct exchange *self, CURLcode result)
{
    long code = 0;
    curl_easy_getinfo(self->curl, CURLINFO_RESPONSE_CODE, &code);
    /* A proxy that refuses a body may close the connection without reading it. */
    if (result != CURLE_OK && code != 413)
        return fail_transfer(store, self, result);
    if (code == 200)
        return true;
    json_auto_t *problem = parse_response(self);
    const char *detail = member_text(problem, "detail");
    /* Pages, states and problems identify themselves, whatever a proxy does to their headers. */
    bool foreign = detail[0] == '\0' || member_text(problem, "code")[0] == '\0';
    if (foreign && code == 413)
        return local__fail(store, SLUICE_TOO_LARGE,
                           "a proxy refused a request of %zu bytes as too large (413); raise its body size limit "
                           "(nginx: client_max_body_size)",
                           self->request.out.size);
    if (foreign || code == 404)
        return remote__refuse_foreign(store, code);
    const char *advice = code == 401 || code == 403 ? "; --remote-token-file needs a token of that cluster, with write "
                                                      "for --into or, with --from, read for --prefix"
                                                    : "";
    /* Its 401 or 404 must not pass for one of this cluster. */
    enum sluice_status status = code >= 500 || code == 429 ? SLUICE_UNAVAILABLE : SLUICE_UNPROCESSABLE;
    return local__fail(store, code == 409 ? SLUICE_CONFLICT : status, "the other cluster responded with %ld: %s%s",
                       code, detail, advice);
}

json_t *remote__json(struct local_store *store, const struct exchange *self)
{
    json_auto_t *json = parse_response(self);
    if (member_number(json, "format") == PAGE_FORMAT)
        return json_incref(json);
    (void)remote__refuse_foreign(store, 200);
    return NULL;
}

void remote__close(struct exchange *self)
{
    curl_easy_cleanup(self->curl);
    curl_slist_free_all(self->headers);
    emit_free(&self->request);
    emit_free(&self->response);
    *self = (struct exchange){0};
}

static int on_progress(void *arg, curl_off_t to_receive, curl_off_t received, curl_off_t to_send, curl_off_t sent)
{
    (void)to_receive;
    (void)received;
    (void)to_send;
    (void)sent;
    return atomic_load(((struct local_store *)arg)->stop);
}

json_t *remote__call(struct local_store *store, const struct map_mirror *end, const char *step, const json_t *request)
{
    struct exchange self = {0};
    json_t *response = NULL;
    if (request != NULL)
        emit_json(&self.request, request);
    if (remote__open(store, end, step, &self)) {
        curl_easy_setopt(self.curl, CURLOPT_TIMEOUT_MS, (long)local__call(store).timeout_ms);
        curl_easy_setopt(self.curl, CURLOPT_XFERINFOFUNCTION, on_progress);
        curl_easy_setopt(self.curl, CURLOPT_XFERINFODATA, store);
        curl_easy_setopt(self.curl, CURLOPT_NOPROGRESS, 0L);
        if (remote__succeeded(store, &self, curl_easy_perform(self.curl)))
            response = remote__json(store, &self);
    }
    remote__close(&self);
    return response;
}
