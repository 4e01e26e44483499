/* One HTTP request at a time, repeated where that cannot do harm, and event streams that reconnect. */
#include "cli/common/http.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "cli/common/http_check.h"
#include "cli/common/retry.h"
#include "core/base/clock.h"
#include "protocol/lambda/options/lambda_limits.h"
#include "protocol/text/hex.h"

#define ERROR_BYTES_MAX    (1u << 20)
#define ANSWER_BYTES_MAX   (UINT32_C(1) << 30)
#define SILENCE_SECONDS    15L   /* without a byte, beyond the time that the request may take */
#define UPLOAD_RATE_MIN    2048u /* bytes a second */
#define UPLOAD_SECONDS_MAX 300L
#define REQUEST_ID_BYTES   16
#define BUFFER_BYTES       (256L << 10)

static _Thread_local CURL *handle;
static _Thread_local char curl_words[CURL_ERROR_SIZE];
static pthread_key_t handle_key; /* releases the handle of a thread that ends */

static void release(void)
{
    curl_easy_cleanup(handle);
    curl_global_cleanup();
}

static void prepare(void)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK || pthread_key_create(&handle_key, curl_easy_cleanup) != 0)
        cli_must(NULL);
    (void)atexit(release);
}

CURL *http_handle(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (handle == NULL) {
        pthread_once(&once, prepare);
        handle = cli_must(curl_easy_init());
        (void)pthread_setspecific(handle_key, handle);
    }
    return handle;
}

CURL *http_swap_handle(CURL *other)
{
    CURL *former = handle;
    handle = other;
    (void)pthread_setspecific(handle_key, handle);
    return former;
}

/* --- the request ------------------------------------------------------------------------------------------------- */

/* Takes the line. */
static void append_line(struct curl_slist **headers, char *line)
{
    *headers = cli_must(curl_slist_append(*headers, cli_must(line)));
    free(line);
}

static bool append_header(struct curl_slist **headers, const char *name, const char *value)
{
    char *line = NULL;
    if (http_client_header(name, value, &line) == SLUICE_INVALID)
        return false;
    append_line(headers, line);
    return true;
}

void http_add(const struct cli_common *common, struct http_request *request, const char *name, const char *value)
{
    (void)common;
    if (value != NULL && !append_header(&request->headers, name, value))
        request->bad_header = name;
}

void http_add_empty(struct http_request *request, const char *name)
{
    (void)append_header(&request->headers, name, NULL);
}

/* The request's headers, and those of this attempt. `timeout_ms` 0: none. */
static struct curl_slist *all_headers(const struct cli_common *common, const struct http_request *request,
                                      uint64_t timeout_ms)
{
    struct curl_slist *all = NULL;
    const char *token = common->token != NULL ? common->token : getenv("SLUICE_TOKEN");
    char timeout[CLI_NUMBER_BYTES], *line = NULL;
    if (token != NULL && http_client_trim(token).size > 0) {
        if (http_client_bearer(token, &line) == SLUICE_INVALID) {
            cli_complain(common, "SLUICE_TOKEN contains a line feed or another control character; a token is one line");
            exit(CLI_USAGE);
        }
        append_line(&all, line);
    }
    for (const struct curl_slist *header = request->headers; header != NULL; header = header->next)
        append_line(&all, strdup(header->data));
    if (http_check_names_root(request->path))
        (void)append_header(&all, "Sluice-Root", "true");
    if (timeout_ms > 0) {
        snprintf(timeout, sizeof(timeout), "%llums", (unsigned long long)timeout_ms);
        /* The timeout is for the store's work, not for the upload. A gateway that knows this header prefers it. */
        (void)append_header(&all, "Sluice-Processing-Timeout", timeout);
        (void)append_header(&all, "Sluice-Timeout", timeout);
    }
    return all;
}

/* --if-match takes 3, "3" or an epoch and a version, 2.3; the header wants quotes. */
void http_add_if_match(const struct cli_common *common, struct http_request *request, const char *version)
{
    struct bytes tag = {0};
    if (version == NULL)
        return;
    bool bare = version[0] != '"' && strcmp(version, "*") != 0;
    cli_must_status(bytes_printf(&tag, bare ? "\"%s\"" : "%s", version));
    http_add(common, request, "If-Match", cli_text(&tag));
    bytes_free(&tag);
}

void http_add_json(const struct cli_common *common, struct http_request *request, const char *body)
{
    request->body = body;
    request->body_size = strlen(body);
    http_add(common, request, "Content-Type", "application/json");
}

void http_add_idempotency(const struct cli_common *common, struct http_request *request, const char *given)
{
    char text[REQUEST_ID_BYTES * 2 + 1];
    uint8_t random[REQUEST_ID_BYTES];
    if (given == NULL) {
        if (getrandom(random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
            cli_complain(common, "cannot get random bytes");
            exit(CLI_ERROR);
        }
        hex_write(random, sizeof(random), text);
        given = text;
    }
    http_add(common, request, "Idempotency-Key", given);
    request->repeatable = true;
}

struct transfer {
    const struct http_request *request;
    struct http_answer *answer;
    bool headers_ended;
    size_t given;       /* bytes of the request's file */
    const char *unread; /* why that file failed */
};

static bool good(const struct http_answer *answer)
{
    return answer->status >= 200 && answer->status < 300;
}

static void clear(struct http_answer *answer)
{
    for (size_t i = 0; i < answer->header_count; i++)
        free(answer->headers[i]);
    answer->header_count = 0;
    answer->body.size = 0;
    answer->status = 0;
    answer->sender = HTTP_FROM_GATEWAY;
}

static size_t take_header(char *data, size_t one, size_t size, void *arg)
{
    struct http_answer *answer = ((struct transfer *)arg)->answer;
    (void)one;
    size_t length = size;
    while (length > 0 && (data[length - 1] == '\r' || data[length - 1] == '\n'))
        length--;
    ((struct transfer *)arg)->headers_ended = length == 0;
    if (length >= 5 && memcmp(data, "HTTP/", 5) == 0) /* the headers of "100 Continue" came before it */
        clear(answer);
    else if (length > 0 && answer->header_count < HTTP_HEADERS_MAX)
        answer->headers[answer->header_count++] = cli_must(strndup(data, length));
    return size;
}

static size_t take_body(char *data, size_t one, size_t size, void *arg)
{
    struct transfer *transfer = arg;
    struct http_answer *answer = transfer->answer;
    (void)one;
    curl_easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &answer->status);
    if (!answer->sunk && answer->body.size == 0 && http_check_sender(transfer->request, answer) == HTTP_FROM_STRANGER)
        return CURL_WRITEFUNC_ERROR;
    if (good(answer) && transfer->request->sink != NULL) {
        answer->sunk = true;
        return transfer->request->sink(transfer->request->arg, data, size) ? size : CURL_WRITEFUNC_ERROR;
    }
    if (answer->body.size + size > (good(answer) ? ANSWER_BYTES_MAX : ERROR_BYTES_MAX))
        return CURL_WRITEFUNC_ERROR;
    cli_must_status(bytes_append(&answer->body, data, size));
    return size;
}

static bool loopback(const char *url)
{
    const char *host = strstr(url, "://") + 3;
    return strncmp(host, "127.", 4) == 0 || strncmp(host, "localhost", 9) == 0 || strncmp(host, "[::1]", 5) == 0;
}

static int tell_moved(void *arg, curl_off_t to_receive, curl_off_t received, curl_off_t to_send, curl_off_t sent)
{
    const struct http_request *request = arg;
    (void)to_receive, (void)to_send;
    return request->moved(request->arg, (uint64_t)sent, (uint64_t)received) ? 0 : 1;
}

static size_t give_body(char *data, size_t one, size_t size, void *arg)
{
    struct transfer *transfer = arg;
    const struct http_request *request = transfer->request;
    const size_t left = request->body_size - transfer->given;
    (void)one;
    ssize_t got =
        pread(request->file.fd, data, size < left ? size : left, (off_t)(request->file.offset + transfer->given));
    if (got < 0 || (got == 0 && left > 0)) {
        transfer->unread = got < 0 ? strerror(errno) : "it has become shorter";
        return CURL_READFUNC_ABORT;
    }
    transfer->given += (size_t)got;
    return (size_t)got;
}

static void set_body(CURL *curl, struct transfer *transfer)
{
    const struct http_request *request = transfer->request;
    if (request->moved != NULL) {
        curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, tell_moved);
        curl_easy_setopt(curl, CURLOPT_XFERINFODATA, request);
        curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    }
    if (request->mime != NULL) {
        curl_easy_setopt(curl, CURLOPT_MIMEPOST, request->mime);
    } else if (request->file.given) {
        curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
        curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)request->body_size);
        curl_easy_setopt(curl, CURLOPT_READFUNCTION, give_body);
        curl_easy_setopt(curl, CURLOPT_READDATA, transfer);
    } else if (request->body != NULL) {
        curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)request->body_size);
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request->body);
    } else if (strcmp(request->method, "HEAD") == 0) {
        curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
    }
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request->method);
}

static bool may_send(const struct http_request *request)
{
    if (request->bad_header == NULL)
        return http_check_path(request->path, curl_words);
    snprintf(curl_words, sizeof(curl_words), "a line feed or another control character cannot be sent in %s",
             request->bad_header);
    return false;
}

/* For a response whose headers are complete. */
static CURLcode verify(const struct http_request *request, struct http_answer *answer, CURLcode code)
{
    answer->sender = http_check_sender(request, answer);
    if (code == CURLE_OK && http_check_is_unmarked(answer))
        answer->sender = HTTP_FROM_STRANGER;
    if (answer->sender == HTTP_FROM_STRANGER) {
        snprintf(curl_words, sizeof(curl_words),
                 "the response (HTTP status %ld) is from another server, such as a proxy or a captive portal; check "
                 "the URL: is it a Sluice gateway? It must be of 0.7.0 or later",
                 answer->status);
        code = HTTP_NOT_GATEWAY;
    } else if (code == CURLE_OK && !http_check_size(request, answer, curl_words)) {
        code = HTTP_WRONG_SIZE;
    } else {
        return code;
    }
    answer->status = 0;
    return code;
}

static CURLcode perform(const struct cli_common *common, const struct http_request *request, uint64_t timeout_ms,
                        long silence_s, struct http_answer *answer)
{
    CURL *curl = http_handle();
    struct transfer transfer = {.request = request, .answer = answer};
    struct bytes url = {0};
    const char *trusted = getenv("SLUICE_CA");
    clear(answer);
    if (!may_send(request))
        return HTTP_NOT_SENT;
    struct curl_slist *headers = all_headers(common, request, timeout_ms);
    cli_must_status(bytes_printf(&url, "%s%s", common->url, request->path));
    curl_words[0] = '\0';
    curl_easy_reset(curl);
    curl_easy_setopt(curl, CURLOPT_URL, cli_text(&url));
    curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "sluice/" CLI_RELEASE);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, curl_words);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, take_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, &transfer);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &transfer);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)common->timeout_ms);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, silence_s);
    if (loopback(common->url)) /* a proxy for the outside has no business with this host */
        curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    if (trusted != NULL && *trusted != '\0')
        curl_easy_setopt(curl, CURLOPT_CAINFO, trusted);
    curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
    curl_easy_setopt(curl, CURLOPT_UPLOAD_BUFFERSIZE, BUFFER_BYTES);
    set_body(curl, &transfer);
    CURLcode code = curl_easy_perform(curl);
    curl_slist_free_all(headers);
    if (transfer.unread != NULL) {
        snprintf(curl_words, sizeof(curl_words), "the file to send cannot be read: %s", transfer.unread);
        code = CURLE_READ_ERROR;
    } else if (code == CURLE_ABORTED_BY_CALLBACK) {
        snprintf(curl_words, sizeof(curl_words), "no response in time");
    }
    if (code != CURLE_COULDNT_CONNECT)
        curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &answer->status);
    bytes_free(&url);
    /* libcurl takes the end of the connection for the end of the headers, and then reports an empty body. */
    bool cut = code == CURLE_OK && (!transfer.headers_ended || answer->status < 200) && !answer->sunk &&
               answer->body.size == 0;
    if (cut)
        return CURLE_PARTIAL_FILE;
    return transfer.headers_ended && answer->status >= 200 ? verify(request, answer, code) : code;
}

/* --- what came of it --------------------------------------------------------------------------------------------- */

static int exit_code(long status)
{
    switch (status) {
    case 404:
    case 410:
        return CLI_NOT_FOUND;
    case 412:
        return CLI_CONDITION;
    case 429:
    case 502:
    case 503:
    case 504:
        return CLI_UNAVAILABLE;
    default:
        return status >= 200 && status < 300 ? CLI_OK : CLI_ERROR;
    }
}

bool http_has_code(const struct http_answer *answer, const char *code)
{
    json_auto_t *problem = json_loadb((const char *)answer->body.data, answer->body.size, 0, NULL);
    const char *found = json_string_value(json_object_get(problem, "code"));
    return found != NULL && strcmp(found, code) == 0;
}

/* The server says in problem+json what was expected and what to do. */
static int complain_status(const struct cli_common *common, const struct http_request *request,
                           const struct http_answer *answer)
{
    json_error_t error;
    json_t *problem = json_loadb((const char *)answer->body.data, answer->body.size, 0, &error);
    const char *detail = json_string_value(json_object_get(problem, "detail"));
    const char *code = json_string_value(json_object_get(problem, "code"));
    if (detail == NULL)
        detail = json_string_value(json_object_get(problem, "title"));
    const char *what = request->what != NULL ? request->what : "", *colon = request->what != NULL ? ": " : "";
    if (detail != NULL && code != NULL)
        cli_complain(common, "%s%s%s (%s)", what, colon, detail, code);
    else if (answer->status == 413)
        cli_complain(
            common,
            "%s%sa proxy at %s limits the size of requests (HTTP status 413); in nginx, raise client_max_body_size",
            what, colon, common->url);
    else if (answer->status >= 502 && answer->status <= 504)
        cli_complain(common, "%s%sa proxy at %s got no response from the gateway (HTTP status %ld)", what, colon,
                     common->url, answer->status);
    else
        cli_complain(common, "%s%s%s answered with HTTP status %ld", what, colon, common->url, answer->status);
    if (detail != NULL && http_check_is_unknown_request(answer->status, detail))
        cli_complain(common, "if the gateway's release is before " CLI_RELEASE ", upgrade it");
    if (answer->status == 401 && common->token != NULL)
        cli_complain(common, "give a token of %s with --remote-token-file", common->url);
    else if (answer->status == 401 && getenv("SLUICE_TOKEN") == NULL)
        cli_complain(common, "set SLUICE_TOKEN to your token");
    json_decref(problem);
    return exit_code(answer->status);
}

const char *http_failure(CURLcode code)
{
    return curl_words[0] != '\0' ? curl_words : curl_easy_strerror(code);
}

static int complain_transfer(const struct cli_common *common, CURLcode code)
{
    if (code == CURLE_COULDNT_CONNECT && loopback(common->url))
        cli_complain(common, "%s cannot be reached (%s); \"sluice up\" starts a store here, SLUICE_URL names another",
                     common->url, http_failure(code));
    else if (code == CURLE_UNSUPPORTED_PROTOCOL || code == CURLE_SSL_CONNECT_ERROR)
        cli_complain(common, "%s: %s; check that the URL has the scheme and port of the gateway's --http", common->url,
                     http_failure(code));
    else
        cli_complain(common, "%s: %s", common->url, http_failure(code));
    bool lasting = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_URL_MALFORMAT || code == HTTP_NOT_GATEWAY;
    return lasting ? CLI_ERROR : CLI_UNAVAILABLE;
}

static int complain_request(const struct cli_common *common, const struct http_request *request)
{
    cli_complain(common, "%s%s%s", request->what != NULL ? request->what : "", request->what != NULL ? ": " : "",
                 curl_words);
    return request->bad_header != NULL ? CLI_USAGE : CLI_ERROR;
}

static int complain_size(const struct cli_common *common)
{
    cli_complain(common,
                 "the response is over 1 GiB, which is too large for this form of the command; use get -o FILE");
    return CLI_ERROR;
}

CURLcode http_attempt(const struct cli_common *common, const struct http_request *request, uint64_t timeout_ms,
                      struct http_answer *answer)
{
    return perform(common, request, timeout_ms, 0, answer);
}

CURLcode http_repeat(const struct cli_common *common, const struct http_request *request, struct retry *retry,
                     struct http_answer *answer)
{
    const bool limited = retry->limit_ms != 0;
    uint64_t timeout_ms = limited ? retry->limit_ms : common->timeout_ms;
    retry->deadline_ns = limited ? clock_monotonic_ns() + retry->limit_ms * NS_PER_MS : 0;
    for (;;) {
        retry->attempt_ns = clock_monotonic_ns();
        const CURLcode code = perform(common, request, retry->untimed ? 0 : timeout_ms, retry->silence_s, answer);
        if (!retry->again(request, answer, code) ||
            !retry_wait_as_asked(retry, retry->as_asked ? http_header(answer, "Retry-After") : NULL))
            return code;
        if (limited)
            timeout_ms = retry_left_ms(retry);
    }
}

void http_complain(const struct cli_common *common, const struct http_request *request,
                   const struct http_answer *answer, CURLcode code)
{
    if (code == CURLE_OK)
        (void)complain_status(common, request, answer);
    else if (request->what != NULL)
        cli_complain(common, "%s: %s: %s", request->what, common->url, http_failure(code));
    else
        (void)complain_transfer(common, code);
}

/* Such an error comes from a call whose write was applied. */
static bool has_reason(const struct http_answer *answer)
{
    json_t *problem = json_loadb((const char *)answer->body.data, answer->body.size, 0, NULL);
    const bool has = answer->sender == HTTP_FROM_GATEWAY && json_object_get(problem, "reason") != NULL;
    json_decref(problem);
    return has;
}

/* May it be sent again? 429 and a gateway's 503 mean that nothing was applied; otherwise only what can be repeated. */
static bool again(const struct http_request *request, const struct http_answer *answer, CURLcode code)
{
    if (answer->sunk || (answer->status >= 400 && has_reason(answer)))
        return false;
    if (code == CURLE_OK)
        return answer->status == 429 || (answer->status == 503 && answer->sender == HTTP_FROM_GATEWAY) ||
               (answer->status >= 502 && answer->status <= 504 && request->repeatable);
    if (code == CURLE_COULDNT_CONNECT || code == HTTP_NOT_GATEWAY)
        return request->resumes;
    return request->repeatable && (code == CURLE_GOT_NOTHING || code == CURLE_RECV_ERROR || code == CURLE_SEND_ERROR ||
                                   code == CURLE_PARTIAL_FILE);
}

/* libcurl sees no progress while the end of a body drains from socket and proxy buffers over a slow link. */
static long buffered_upload_s(const struct http_request *request)
{
    size_t seconds = request->body_size / UPLOAD_RATE_MIN;
    return request->mime != NULL || seconds > UPLOAD_SECONDS_MAX ? UPLOAD_SECONDS_MAX : (long)seconds;
}

/* The store adds the time that lambdas may take to load to the timeout of these requests, and the CLI may not know it.
 */
static long loading_s(const struct http_request *request)
{
    bool changes = strcmp(request->method, "POST") == 0 || strcmp(request->method, "PUT") == 0 ||
                   strcmp(request->method, "PATCH") == 0;
    bool loads = strncmp(request->path, "/v1/lambdas", 11) == 0 || strncmp(request->path, "/v1/graphs", 10) == 0;
    return changes && loads && request->silence_s == 0 ? 2 * (LAMBDA_TIME_MS_MAX / 1000) : 0;
}

/* Such a request may need several commits, and the gateway's default timeout allows for that on slow disks. */
static bool leaves_timeout_to_gateway(const struct cli_common *common, const struct http_request *request)
{
    const bool reads = strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0;
    const bool plain = strncmp(request->path, "/v1/objects/", 12) == 0 && strcmp(request->method, "PATCH") != 0 &&
                       request->uploaded == 0 && !request->copies;
    return common->timeout_implied && !reads && !plain;
}

/* Sends until there is an answer that stands, or the time has passed. */
static CURLcode send_until(const struct cli_common *common, struct http_request *request, struct http_answer *answer)
{
    long silence_s = request->silence_s != 0 ? request->silence_s : (long)(common->timeout_ms / 1000) + SILENCE_SECONDS;
    const bool untimed = leaves_timeout_to_gateway(common, request);
    silence_s += buffered_upload_s(request) + loading_s(request) + (untimed ? SILENCE_SECONDS : 0);
    struct retry retry = {
        .again = again, .limit_ms = common->timeout_ms, .silence_s = silence_s, .untimed = untimed, .as_asked = true};
    return http_repeat(common, request, &retry, answer);
}

/* A command with many requests shows only the first warning. */
static void show_warning(const struct cli_common *common, const struct http_answer *answer)
{
    static bool shown;
    const char *warning = http_header(answer, "Sluice-Warning");
    if (warning == NULL || shown)
        return;
    cli_complain(common, "warning: %s", warning);
    shown = true;
}

int http_call(const struct cli_common *common, struct http_request *request, struct http_answer *answer)
{
    if (strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0)
        request->repeatable = true;
    CURLcode code = send_until(common, request, answer);
    show_warning(common, answer);
    int result = CLI_OK;
    if ((code == CURLE_WRITE_ERROR && answer->sunk) || (code == HTTP_NOT_GATEWAY && request->optional))
        result = CLI_ERROR; /* the sink has said why, or the caller handles it */
    else if (code == CURLE_WRITE_ERROR && good(answer))
        result = complain_size(common);
    else if (code == HTTP_NOT_SENT || code == HTTP_WRONG_SIZE)
        result = complain_request(common, request);
    else if (code != CURLE_OK)
        result = complain_transfer(common, code);
    else if (answer->status == request->quiet[0] || answer->status == request->quiet[1] ||
             answer->status == request->quiet[2])
        result = CLI_ERROR;
    else if (!good(answer) && answer->status != 304)
        result = complain_status(common, request, answer);
    curl_slist_free_all(request->headers);
    request->headers = NULL;
    curl_mime_free(request->mime);
    request->mime = NULL;
    return result;
}

const char *http_header(const struct http_answer *answer, const char *name)
{
    size_t length = strlen(name);
    for (size_t i = 0; i < answer->header_count; i++) {
        const char *line = answer->headers[i];
        if (strncasecmp(line, name, length) == 0 && line[length] == ':')
            return line + length + 1 + strspn(line + length + 1, " \t");
    }
    return NULL;
}

json_t *http_json(const struct cli_common *common, struct http_answer *answer)
{
    json_error_t error;
    json_t *json = json_loadb((const char *)answer->body.data, answer->body.size, JSON_REJECT_DUPLICATES, &error);
    if (json == NULL)
        cli_complain(common, "%s did not answer with JSON (%s); is it a Sluice gateway?", common->url, error.text);
    return json;
}

void http_answer_free(struct http_answer *answer)
{
    clear(answer);
    bytes_free(&answer->body);
}

/* What a write answers: a line for people, or the server's JSON. */
int http_show_written(const struct cli_common *common, struct http_answer *answer, const char *verb)
{
    json_t *json = http_json(common, answer);
    char version[CLI_NUMBER_BYTES], shard[CLI_NUMBER_BYTES], size[CLI_NUMBER_BYTES];
    if (json == NULL)
        return CLI_ERROR;
    if (common->json) {
        cli_print_json(json);
    } else if (answer->status == 202) { /* a trigger pool keeps nothing */
        struct bytes line = {0};
        cli_must_status(bytes_printf(&line, "%s: triggered at %s\n", cli_member(json, "key", version),
                                     cli_member(json, "time", shard)));
        cli_print_text(stdout, cli_text(&line), line.size);
        bytes_free(&line);
    } else {
        struct bytes line = {0};
        cli_member_size(json, "size", size);
        bool sized = json_object_get(json, "size") != NULL && strcmp(verb, "deleted") != 0;
        cli_must_status(bytes_printf(&line, "%s: version %s %s at %s%s%s, shard %s\n", cli_member(json, "key", shard),
                                     cli_member(json, "version", version), verb, cli_member(json, "time", shard),
                                     sized ? ", " : "", sized ? size : "", cli_member(json, "shard", shard)));
        cli_print_text(stdout, cli_text(&line), line.size);
        bytes_free(&line);
    }
    json_decref(json);
    return CLI_OK;
}

int http_do(const struct cli_common *common, struct http_request *request, const char *name, const char *done)
{
    struct http_answer answer = {0};
    int code = http_call(common, request, &answer);
    if (code == CLI_OK && common->json)
        printf("%s\n", answer.body.size > 0 ? cli_text(&answer.body) : "{}");
    else if (code == CLI_OK && name != NULL)
        cli_printf(stdout, "%s: %s\n", name, done);
    else if (code == CLI_OK)
        printf("%s\n", done);
    http_answer_free(&answer);
    return code;
}

int http_get_json(const struct cli_common *common, const char *path, const char *what, json_t **out)
{
    struct http_request request = {.method = "GET", .path = path, .what = what};
    struct http_answer answer = {0};
    int code = http_call(common, &request, &answer);
    *out = NULL;
    if (code == CLI_OK) {
        *out = http_json(common, &answer);
        code = *out != NULL ? CLI_OK : CLI_ERROR;
    }
    http_answer_free(&answer);
    return code;
}

static size_t drop(char *data, size_t one, size_t size, void *arg)
{
    (void)data;
    (void)arg;
    return one * size;
}

bool http_probe(const struct cli_common *common, const char *path)
{
    CURL *curl = http_handle();
    struct bytes url = {0};
    long status = 0;
    cli_must_status(bytes_printf(&url, "%s%s", common->url, path));
    curl_easy_reset(curl);
    curl_easy_setopt(curl, CURLOPT_URL, cli_text(&url));
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, 1000L);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, drop);
    bool good = curl_easy_perform(curl) == CURLE_OK &&
                curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status) == CURLE_OK && status == 200;
    bytes_free(&url);
    return good;
}

/* --- streams ----------------------------------------------------------------------------------------------------- */

/* Who is called, and a stream's own word that it has to end: an event "error" with problem+json. */
struct following {
    struct sse_parser parser;
    http_on_event on_event;
    void *arg;
    struct http_answer *answer;
    long failed; /* the status that it gave; 0: it has not */
};

static bool feed(void *arg, const char *data, size_t size)
{
    return sse_feed(arg, data, size);
}

static bool on_each(void *arg, const struct http_event *event)
{
    struct following *self = arg;
    if (strcmp(event->type, "error") != 0)
        return self->on_event(self->arg, event);
    json_error_t error;
    json_t *problem = json_loadb(event->data, event->data_size, 0, &error);
    long status = (long)json_integer_value(json_object_get(problem, "status"));
    json_decref(problem);
    self->failed = status >= 400 && status < 600 ? status : 500;
    self->answer->body.size = 0;
    cli_must_status(bytes_append(&self->answer->body, event->data, event->data_size));
    return false;
}

/* Connected once, a stream is followed through restarts of gateways and leaders; a refusal is final. */
static bool lost(const struct http_answer *answer, CURLcode code, bool connected)
{
    if (code != CURLE_OK)
        return connected && code != CURLE_WRITE_ERROR && code != HTTP_NOT_SENT;
    return good(answer) || (connected && (answer->status == 429 || answer->status >= 500));
}

static void tell_lost(const struct cli_common *common, const struct sse_parser *parser,
                      const struct http_answer *answer, CURLcode code)
{
    char status[32];
    snprintf(status, sizeof(status), "HTTP status %ld", answer->status);
    const char *why = code != CURLE_OK ? http_failure(code) : good(answer) ? "the server ended it" : status;
    cli_complain(common, "the connection was lost (%s); connecting again%s", why,
                 parser->id.size > 0 ? " from where it stopped" : "");
}

int http_follow(const struct cli_common *common, const char *path, const char *what, long silence_s,
                http_on_event on_event, void *arg)
{
    struct http_answer answer = {0};
    struct following self = {.on_event = on_event, .arg = arg, .answer = &answer};
    struct sse_parser *parser = &self.parser;
    struct retry retry = {0};
    bool connected = false, told = false;
    int result = CLI_OK;
    parser->on_event = on_each;
    parser->arg = &self;
    for (;;) {
        struct http_request request = {.method = "GET", .path = path, .what = what, .sink = feed, .arg = parser};
        http_add(common, &request, "Accept", "text/event-stream");
        if (parser->id.size > 0)
            http_add(common, &request, "Last-Event-ID", cli_text(&parser->id));
        answer.sunk = false;
        self.failed = 0;
        sse_reset(parser);
        CURLcode code = perform(common, &request, 0, silence_s, &answer);
        curl_slist_free_all(request.headers);
        if (parser->stopped && self.failed == 0)
            break;
        answer.sunk = answer.sunk && code != HTTP_NOT_GATEWAY;
        connected = connected || answer.sunk || good(&answer);
        if (self.failed != 0) { /* it was this side that hung up */
            code = CURLE_OK;
            answer.status = self.failed;
        }
        if (!lost(&answer, code, connected)) {
            result = code != CURLE_OK ? complain_transfer(common, code) : complain_status(common, &request, &answer);
            break;
        }
        if (answer.sunk && self.failed == 0) {
            retry.pause_ms = parser->retry_ms;
            told = false;
        }
        if (!told)
            tell_lost(common, parser, &answer, code);
        told = true;
        (void)retry_wait(&retry);
    }
    http_answer_free(&answer);
    sse_free(parser);
    return result;
}
