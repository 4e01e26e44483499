/* InfluxDB's write API: POST /write, POST /api/v2/write, GET /ping and GET /health. For the loop's thread. */
#ifndef GATEWAY_HTTP_INFLUX_INFLUX_H
#define GATEWAY_HTTP_INFLUX_INFLUX_H

#include "gateway/http/http__.h"

/* --- write.c --- */

bool influx__check(struct request *request);
/* Takes a piece of the body. After an error, `*why` is valid as long as the request. */
enum sluice_status influx__take(struct request *request, const char *data, size_t size, const char **why);
void influx__run(struct request *request);

/* --- dialect.c: where InfluxDB's clients differ from Sluice's own --- */

static inline bool influx__is_write(const struct request *request)
{
    return request->endpoint != NULL && request->endpoint->body == BODY_POINTS;
}

/* Logs in, removes the password from the request's target, and prepares the query for parse_query. False: the call is
 * refused. */
bool influx__admit(struct request *request);
/* The HTTP status for an error that would otherwise have `http`. Other requests keep theirs. */
unsigned influx__error_status(const struct request *request, unsigned http);
/* Returns the members that repeat an error's message under InfluxDB's names, in `storage`. NULL: no memory, or another
 * kind of request. */
const char *influx__error_members(const struct request *request, const char *detail, struct emit *storage);
void influx__reply_no_content(struct request *request, uint64_t time_ns);
void influx__ping(struct request *request);
void influx__health(struct request *request);

static inline bool influx__takes_password(const struct request *request)
{
    return influx__is_write(request) || request->endpoint->run == influx__ping;
}

#endif
