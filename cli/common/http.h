/* HTTP to the gateway, by libcurl: one request at a time on each thread, repeated where that cannot do harm. */
#ifndef CLI_HTTP_H
#define CLI_HTTP_H

#include <curl/curl.h>

#include "cli/common/cli.h"
#include "core/base/http_client.h"

/* Failures that this layer finds itself, as codes that libcurl does not use for HTTP. The status is then 0. */
#define HTTP_NOT_SENT    CURLE_FTP_PORT_FAILED      /* the path or a header is malformed */
#define HTTP_NOT_GATEWAY CURLE_FTP_WEIRD_PASS_REPLY /* see HTTP_FROM_STRANGER */
#define HTTP_WRONG_SIZE  CURLE_FTP_WEIRD_PASV_REPLY /* a put was acknowledged with another size */

/* Takes bytes of a good answer as they come; false ends the transfer. */
typedef bool (*http_sink)(void *arg, const char *data, size_t size);

/* A body of `body_size` bytes that is read from a file as it is sent. */
struct http_file {
    bool given;
    int fd;
    uint64_t offset;
};

struct http_request {
    const char *method;
    const char *path;           /* encoded, with its query */
    const char *what;           /* what a message speaks of: the key, the pool … NULL: nothing */
    struct curl_slist *headers; /* freed by http_call; see http_add */
    const char *bad_header;     /* the name of a header that http_add refused */
    const void *body;           /* borrowed; NULL: none */
    size_t body_size;
    struct http_file file; /* instead of body */
    curl_mime *mime;       /* instead of body; freed by http_call */
    uint64_t uploaded;     /* of a put's value, the bytes that an upload has stored before this body */
    bool copies;           /* a put whose value is that of another object */
    bool optional;         /* http_call does not complain of HTTP_NOT_GATEWAY, because a proxy may hide this route */
    bool repeatable;       /* may be sent again where nobody knows whether it was applied */
    bool resumes;          /* a part of a long transfer: it also waits for a gateway that refuses connections */
    long silence_s;        /* so long no byte may come; 0: a little more than the timeout */
    long quiet[3];         /* statuses that the caller handles, which get no complaint; 0: none */
    http_sink sink;        /* NULL: the body is kept in the answer */
    /* Or NULL. Told how much of both bodies has moved, at least once a second; false ends the transfer. */
    bool (*moved)(void *arg, uint64_t sent, uint64_t received);
    void *arg;
};

#define HTTP_HEADERS_MAX 48
struct http_answer {
    long status; /* 0: none came */
    enum http_client_sender sender;
    struct bytes body;
    char *headers[HTTP_HEADERS_MAX]; /* "name: value" */
    size_t header_count;
    bool sunk; /* the sink was called */
};

CURL *http_handle(void);
/* Replaces this thread's handle and returns the former one, so that a sink can make requests while its own transfer is
 * in progress. With NULL, the next request creates a handle. The caller owns the handle that is not in use. */
CURL *http_swap_handle(CURL *other);
/* Appends "NAME: VALUE". NULL appends nothing. With a control character, the request fails with HTTP_NOT_SENT. */
void http_add(const struct cli_common *common, struct http_request *request, const char *name, const char *value);
void http_add_empty(struct http_request *request, const char *name);
/* A random Idempotency-Key, so that the request can be repeated. */
void http_add_idempotency(const struct cli_common *common, struct http_request *request, const char *given);
/* Takes 3, "3" or an epoch and a version, 2.3; NULL: no condition. */
void http_add_if_match(const struct cli_common *common, struct http_request *request, const char *version);
/* Sends `body`, a JSON document, which is borrowed until http_call. */
void http_add_json(const struct cli_common *common, struct http_request *request, const char *body);
/* Says what a write has answered, for people or as the server's JSON. Returns an exit code. */
int http_show_written(const struct cli_common *common, struct http_answer *answer, const char *verb);
/* Sends it until it is answered or the time has passed; complains where it failed. Returns an exit code; 304 is none of
 * the failures. */
int http_call(const struct cli_common *common, struct http_request *request, struct http_answer *answer);
struct retry;
/* The retry loop, for callers with their own rules. It returns the code of the last attempt, and reports nothing. */
CURLcode http_repeat(const struct cli_common *common, const struct http_request *request, struct retry *retry,
                     struct http_answer *answer);
/* Sends it once, with `timeout_ms` for the store, and reports nothing. */
CURLcode http_attempt(const struct cli_common *common, const struct http_request *request, uint64_t timeout_ms,
                      struct http_answer *answer);
/* Why this thread's last attempt ended with `code`. */
const char *http_failure(CURLcode code);
/* Reports the failure of this thread's last attempt. */
void http_complain(const struct cli_common *common, const struct http_request *request,
                   const struct http_answer *answer, CURLcode code);
/* What `get` was asked with --since; `from` is the file with that version, or NULL. */
struct http_since {
    const char *key, *version, *from;
};
/* Makes the answer's body what is to be written: the whole value where there is an `old` one, else what came. Tells
 * people what they get. Returns an exit code. */
int http_since(const struct cli_common *common, const struct http_since *since, const struct bytes *old,
               struct http_answer *answer);
/* Sends it and shows the server's JSON, or for people `done`, behind `name` if there is one. Returns an exit code. */
int http_do(const struct cli_common *common, struct http_request *request, const char *name, const char *done);
/* A header's value, borrowed; NULL where there is none. */
const char *http_header(const struct http_answer *answer, const char *name);
/* Is the body a problem with this "code"? */
bool http_has_code(const struct http_answer *answer, const char *code);
/* The body as JSON; complains and returns NULL where it is none. */
json_t *http_json(const struct cli_common *common, struct http_answer *answer);
void http_answer_free(struct http_answer *answer);
/* GET, and the answer as JSON into `out`. Returns an exit code. */
int http_get_json(const struct cli_common *common, const char *path, const char *what, json_t **out);
/* Does a GET succeed within a second? Says nothing, sends no token, and trusts any certificate: for one's own port. */
bool http_probe(const struct cli_common *common, const char *path);

/* --- Event streams ----------------------------------------------------------------------------------------------- */

struct http_event {
    const char *type; /* "message" where the stream did not say */
    const char *id;   /* the last one seen, "" where none was */
    const char *data;
    size_t data_size;
};
/* False ends the stream. */
typedef bool (*http_on_event)(void *arg, const struct http_event *event);

/* The parser of text/event-stream (WHATWG HTML, section 9.2), fed in pieces. Zero-initialise it, then set the callback.
 */
struct sse_parser {
    http_on_event on_event;
    void *arg;
    struct bytes line, type, data, id;
    struct bytes next_id; /* becomes `id` once its event is complete */
    bool after_cr, begun, has_data, stopped;
    uint32_t retry_ms; /* what the server asked for; 0: nothing */
};
bool sse_feed(struct sse_parser *self, const char *data, size_t size);
/* Forgets an unfinished event; the last id stays. */
void sse_reset(struct sse_parser *self);
void sse_free(struct sse_parser *self);

/* Follows the stream at `path` for ever: reconnects with Last-Event-ID after a pause, also when nothing has come for
 * `silence_s`. Returns an exit code once the server refuses it, or CLI_OK once the callback has ended it. */
int http_follow(const struct cli_common *common, const char *path, const char *what, long silence_s,
                http_on_event on_event, void *arg);

#endif
