/* HTTP's inside: what the files of this folder share. All of it belongs to the loop's thread.
 *
 * A request's life: opened when its target is read (request.c), its headers are looked at once and its right to be here
 * is checked before its body is read (server.c, route.c), the body is collected, then its handler runs. A handler
 * either replies or calls the store; then the connection is suspended until the callback replies. */
#ifndef GATEWAY_HTTP___H
#define GATEWAY_HTTP___H

#include <gnutls/gnutls.h>
#include <microhttpd.h>

#include "core/base/clock.h"
#include "gateway/http/common/read_ahead.h"
#include "gateway/http/http.h"
#include "gateway/service/auth/auth.h"
#include "gateway/service/data/data.h"
#include "gateway/service/metrics.h"
#include "gateway/text/emit.h"
#include "gateway/text/parse.h"

#define HTTP_TARGET_BYTES_MAX 6144u        /* 414 beyond; a key of 1,024 bytes needs 3,072 when encoded */
#define HTTP_HEADER_BYTES_MAX (8u << 10)   /* 431 beyond */
#define HTTP_POOL_BYTES       (14u << 10)  /* of a connection: headers both ways, read and chunk buffers */
#define HTTP_LARGE_POOL_BYTES (256u << 10) /* libmicrohttpd reads half a pool at a time, and clears it per request */
#define HTTP_JSON_BYTES_MAX   (1u << 20)   /* bodies that carry no values */
#define HTTP_BACKUP_BYTES_MAX (16u << 20)  /* a page of a backup, without the largest of its values */
#define HTTP_DRAIN_BYTES_MAX                                                                                           \
    (1u << 20)                 /* of a refused body, read so that the answer arrives and the connection lives */
#define HTTP_IDLE_S        60u /* without a byte either way */
#define HTTP_HEADERS_NS    (75 * NS_PER_S) /* from one answer to the end of the next request's headers */
#define HTTP_BODY_GRACE_NS (30 * NS_PER_S) /* then a body has to come at this rate */
#define HTTP_BODY_RATE     1024u           /* bytes a second */

enum method {
    METHOD_GET,
    METHOD_HEAD,
    METHOD_PUT,
    METHOD_POST,
    METHOD_DELETE,
    METHOD_OPTIONS,
    METHOD_PATCH,
    METHOD_OTHER
};

struct request;
struct stream;

enum body_kind {
    BODY_NONE,
    BODY_VALUE,
    BODY_JSON,
    BODY_BATCH,
    BODY_LAMBDA,
    BODY_BACKUP,
    BODY_CHUNKS,
    BODY_SNAPPY,
    BODY_LINES,
    BODY_POINTS
};

/* Are its records stored while it arrives? */
static inline bool body__is_bulk(enum body_kind body)
{
    return body == BODY_LINES || body == BODY_POINTS;
}

/* How REST serves one operation of the table. */
struct endpoint {
    const char *name; /* the operation's */
    enum body_kind body;
    bool no_head; /* a GET whose answer has no end */
    bool events;  /* it answers with server-sent events */
    /* Before the body is read: what only HTTP has, such as conditions. It replies with a problem and returns false, or
     * returns true. NULL: nothing. */
    bool (*check)(struct request *request);
    /* Once the body is there: replies, now or from a callback. */
    void (*run)(struct request *request);

    const struct operation *operation;
    enum method method;
    const char *query[PARSE_PARAMETERS_MAX + 1]; /* the names of its parameters; ends with NULL */
};

/* The operations that share a path. */
#define ROUTE_ENDPOINTS_MAX 5
struct route {
    size_t id; /* the index of its first operation */
    const char *path;
    size_t path_size;             /* before the parameter */
    const struct parameter *tail; /* NULL: the path has no parameter */
    const char *suffix;           /* after the parameter */
    size_t suffix_size;
    struct endpoint endpoints[ROUTE_ENDPOINTS_MAX];
    size_t endpoint_count;
};
extern const char *const route__methods[METHOD_OTHER];
/* Builds the routes from the table of operations, once. */
void route__init(void);
/* Finds the route of an encoded path; `tail` is what the route leaves to read, still encoded. NULL: there is none. */
const struct route *route__match(const char *path, size_t size, const char **tail, size_t *tail_size);

/* The body of a part says little about the value, whose limit it is. */
#define HTTP_UPLOAD_LIMIT_FORMAT "the value is larger than this gateway's limit of %llu bytes"

/* Bytes that come in pieces, gathered in one value. A batch or a block of a backup can be longer than any value. */
struct collect {
    struct sluice_value *value; /* NULL: nothing yet, or see `beyond` */
    uint8_t *beyond;            /* in its place, for a capacity over SERVICE_VALUE_BYTES_MAX */
    uint32_t capacity, size;
};

/* Headers that mean something here, borrowed from the connection; NULL: not given. */
struct headers {
    const char *host, *origin, *authorization, *content_type, *content_length, *transfer_encoding, *expect;
    const char *accept, *range, *if_range, *if_match, *if_none_match, *if_modified_since, *if_unmodified_since;
    const char *accept_datetime, *last_event_id, *idempotency_key, *object_time, *timeout, *after;
    const char *traceparent, *content_encoding, *content_range, *processing_timeout;
    const char *labels, *digest; /* the first of several: see labels.c and integrity.c */
    const char *request_method;  /* Access-Control-Request-Method */
};

enum stage { STAGE_NEW, STAGE_BODY, STAGE_RUNNING };

struct request {
    struct service_call call;
    struct http_server *server;
    struct MHD_Connection *connection;
    struct peer *peer;
    const struct route *route;       /* NULL: none */
    const struct endpoint *endpoint; /* NULL: the method is not offered */
    enum method method;
    enum stage stage;
    bool suspended; /* until it has replied */
    bool paused;    /* suspended in the middle of a body, its own or the response's */
    bool replied;
    bool http_1_0;
    bool lapsed;                     /* its credential has ended since it began; `call` says how */
    bool unframed;                   /* where its body ends is in doubt, so nothing more is read from the connection */
    bool broken;                     /* no memory for an answer: the connection is closed */
    struct request *previous, *next; /* of server.in_flight */
    uint64_t started_ns;
    unsigned status;

    struct parse_target target; /* points into `storage` */
    struct parse_query query;
    struct headers headers;
    bool object_clock;  /* the times asked for are of the object clock */
    const char *closed; /* then: the answer's header Sluice-Closed; NULL: not known yet */
    uint64_t time_ns;   /* of one object: the event time of a write, or `at` of a read */
    const char *key;    /* or pool prefix, or lambda's name; decoded, ends with a zero byte */
    size_t key_size;

    uint64_t body_limit;
    uint64_t body_bytes; /* received */
    bool body_refused;   /* an answer waits for the end of the body */
    bool over_limit;     /* that answer is a 413 */
    struct collect body;
    struct read_ahead read_ahead;
    struct digest *digest;        /* NULL: the request has none */
    struct sluice_labels *labels; /* of a write, or the filter of a read; NULL: none */
    struct upload *upload;        /* NULL: the body is collected */
    struct download *download;    /* NULL: no large value is being sent */
    struct MHD_Response *held;    /* an answer that waits */
    uint64_t memory;              /* what it has taken of service.memory */

    void *state; /* the handler's, freed by release */
    void (*release)(struct request *request);

    size_t storage_size;
    char storage[]; /* target, decoded key, decoded query */
};

/* What is known of a connection. */
struct peer {
    int fd;
    struct certificate_pair *pair; /* NULL: no TLS */
    uint64_t since_ns;
    struct peer **list; /* the list that it is in */
    struct peer *previous, *next;
    struct request *request; /* while its body comes */
    bool unread;             /* it closes while the client may still be sending */
};

struct http_server {
    struct service *service;
    struct MHD_Daemon *daemon;
    struct linger_set *linger;
    struct send_ring *ring;
    struct read_ahead_set read_ahead;
    struct request *in_flight;
    struct listener *listener;
    bool loopback; /* it listens only there */
    int epoll_fd;
    bool adopted;                        /* libmicrohttpd has taken the connection that it was last offered */
    bool check_origin;                   /* no tokens: Host and Origin are the only shield */
    bool resumed;                        /* connections wait for libmicrohttpd's next turn */
    struct peer *waiting, *waiting_last; /* for a request, the longest first */
    struct peer *uploading, *uploading_last;
    struct service_timer waiting_timer, arriving_timer, stream_timer, lapse_timer;
    struct stream *streams;
    struct stream *wakes, *wakes_last;   /* that have something for a client that waits, the first come first */
    struct certificate_pair *first_pair; /* that libmicrohttpd was started with; NULL: no TLS */
};

/* --- server.c: libmicrohttpd ------------------------------------------------------------------------------------- */

enum sluice_status server__start(struct http_server *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* Takes a socket that the listener has accepted. */
void server__adopt(struct http_server *self, int fd, const struct sockaddr *address, socklen_t address_size);
void server__stop(struct http_server *self);
/* For a connection that libmicrohttpd closes in its current run. */
void server__free_when_closed(struct http_server *self, struct MHD_Connection *connection);
/* Pausing is allowed only within a callback of libmicrohttpd for this request. */
void server__pause_body(struct request *request, bool pause);
/* Writes past libmicrohttpd, which must have nothing unsent. Returns the bytes that the socket took, or a negative
 * number if the connection is broken. After 0, TLS requires the next call to offer the same bytes. */
ssize_t server__send(struct request *request, const void *data, size_t size);
gnutls_session_t server__tls_session(struct MHD_Connection *connection);
/* Takes `bytes` of the memory that all requests share; false where there is none left. Given back with the request. */
bool request__charge(struct request *request, uint64_t bytes);

/* --- request.c ---------------------------------------------------------------------------------------------------- */

struct request *request__create(struct http_server *server, struct MHD_Connection *connection, const char *target);
void request__destroy(struct request *request);
/* Reads headers, finds the operation, checks query, key, rights and conditions. False: it has replied. */
bool request__open(struct request *request);
/* The parameter's value, NULL where it was not given. */
const char *request__parameter(const struct request *request, const char *name, size_t *size);
/* A parameter or header that is a time. False: it has replied. */
bool request__time(struct request *request, const char *name, const char *text, size_t size, uint64_t *out);
/* The trace context that came with it, read into `out`; NULL: none, or no valid one. */
const struct sluice_trace *request__trace(const struct request *request, struct sluice_trace *out);
/* Does the body say that it is JSON, or nothing of its type? False: it has replied. `what` it is, such as "a hold". */
bool request__takes_json(struct request *request, const char *what);
/* Takes the result of a step of the service. False: it has replied with the refusal. */
bool request__passed(struct request *request, bool passed);
/* The body as a JSON object. NULL: it has replied. */
json_t *request__json(struct request *request);
/* Takes the members of the JSON body as arguments. False: it has replied. */
bool request__members(struct request *request);
/* Room for at least `extra` more bytes; false: no memory. */
bool collect__reserve(struct collect *self, uint64_t extra, uint64_t limit);
bool collect__append(struct collect *self, const void *data, size_t size, uint64_t limit);
const char *collect__data(const struct collect *self);
void collect__free(struct collect *self);

/* --- lapse.c --- */

/* Checks the credentials of the requests in flight, until there are none. */
void lapse__watch(struct http_server *server);

/* --- origin.c ----------------------------------------------------------------------------------------------------- */

/* Host and Origin. NULL, or a sentence that says why the request is refused. */
const char *origin__error(const struct http_server *server, const struct request *request);
bool origin__allowed(const struct http_server *server, const char *origin);

/* --- reply.c ------------------------------------------------------------------------------------------------------ */

/* What an answer by the object clock says of itself; the first one counts. */
void reply__closed(struct request *request, const struct sluice_answer *answer);
/* A member of a JSON answer that says the same. */
void reply__emit_closed(const struct request *request, struct emit *out);
/* The member "warning", after a comma, if the call has one. */
void reply__emit_warning(const struct request *request, struct emit *out);
/* For every response that carries stored bytes: a browser runs no script in them, and gives them no origin. */
void reply__sandbox(struct MHD_Response *response);
/* Just before the response to a complete request is queued. If it is to be late, the connection is left suspended. */
void reply__pace(struct request *request);
/* Takes the response. */
void reply__response(struct request *request, unsigned status, struct MHD_Response *response);
void reply__header(struct MHD_Response *response, const char *name, const char *value);
/* Takes the text. */
struct MHD_Response *reply__json_response(struct emit *json, const char *type);
void reply__json(struct request *request, unsigned status, struct emit *json);
/* 200, of the state at that time, which Sluice-Time tells. */
void reply__json_at(struct request *request, struct emit *json, uint64_t time_ns);
void reply__static(struct request *request, unsigned status, const char *type, const char *text, size_t size);
void reply__problem(struct request *request, enum sluice_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same with another HTTP status than the table's. */
void reply__problem_as(struct request *request, enum sluice_status status, unsigned http, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* What went wrong with a call, with all that the answer tells. */
void reply__answer_problem(struct request *request, const struct sluice_answer *answer);
/* For calls whose `arg` is the request: the answer's own document with 200 or 201, or what went wrong. */
void reply__done(void *arg, const struct sluice_answer *answer);
/* A problem document into `out`: for streams that have begun. `extra`: further members, NULL none. */
void reply__problem_emit(struct emit *out, enum sluice_status status, unsigned http, const char *detail,
                         const char *extra);
/* Sluice-Time: what a client that changes gateways sends as Sluice-After. */
void reply__time(struct MHD_Response *response, uint64_t time_ns);
/* To a write that came with a trace context: the one that is kept with what it made. */
void reply__trace(const struct request *request, struct MHD_Response *response, const struct sluice_object *object);
/* ETag, Sluice-Version, Sluice-Revision, Sluice-Time. */
void reply__object_headers(struct MHD_Response *response, const struct sluice_object *object);

/* --- Handlers ------------------------------------------------------------------------------------------------------
 */

bool object__check_put(struct request *request);
bool object__check_patch(struct request *request);
bool object__check_get(struct request *request);
bool object__check_delete(struct request *request);
void object__put(struct request *request);
void object__get(struct request *request);
void object__delete(struct request *request);
void list__run(struct request *request);
bool history__check(struct request *request);
void history__run(struct request *request);
void range__run(struct request *request);
void backup__run(struct request *request);
bool restore__check(struct request *request);
void restore__run(struct request *request);
void restore_image__run(struct request *request, const char *step);
bool mirror__check(struct request *request);
void mirror__run(struct request *request);
void snapshot__run(struct request *request);
void batch__run(struct request *request);
bool watch__check(struct request *request);
void watch__run(struct request *request);
/* Is the request a watch or a lambda's log that has started? */
bool watch__is_running(const struct request *request);
/* Ends it with the status of its call. */
void watch__lapse(struct request *request);
void lambda__log(struct request *request);
/* Any operation that has a handler in the service: its arguments come from the body, and its document goes back. */
void control__run(struct request *request);
bool control__check_upload(struct request *request);
/* Takes a piece of a lambda's upload. */
bool control__upload_data(struct request *request, const char *data, size_t size);
void control__upload(struct request *request);
void status__run_metrics(struct request *request);
void status__openapi(struct request *request);
void console__page(struct request *request);
void console__file(struct request *request);

#endif
