/* Prometheus's remote read. The input is a key, a line feed, a reading, a line feed and a request, which is tried as it
 * is and compressed. No shortcut may leave out a series that the query selects, and the response can be unpacked. */
#include <snappy-c.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "gateway/text/prometheus/remote.pb-c.h"
#include "gateway/text/prometheus/response.h"
#include "protocol/series/reading.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct json_text take_line(struct json_text *rest)
{
    const char *end = memchr(rest->data, '\n', rest->size);
    const struct json_text line = {rest->data, end != nullptr ? (size_t)(end - rest->data) : 0};
    if (end != nullptr)
        *rest = (struct json_text){end + 1, rest->size - line.size - 1};
    return line;
}

static void check_shortcuts(const struct prometheus_query *query, const char *key)
{
    static struct prometheus_names names;
    const struct slice prefix = prometheus_query_prefix(query);
    prometheus_names_init(&names, key, strcspn(key, "/"));
    bool may_select = prometheus_query_may_select_folder(query, &names);
    prometheus_names_init(&names, key, strlen(key));
    may_select &= prometheus_query_may_select_key(query, &names) && strncmp(key, prefix.data, prefix.size) == 0;
    ASSERT(may_select || !prometheus_query_selects(query, &names));
    prometheus_names_set_member(&names, "/v");
    ASSERT(may_select || !prometheus_query_selects(query, &names));
}

static void respond(const struct prometheus_request *request, const char *key, struct json_text reading)
{
    struct prometheus_response response = {0};
    struct emit body = {0};
    for (const struct prometheus_query *query = request->queries; query < request->queries + request->query_count;
         query++) {
        check_shortcuts(query, key);
        prometheus_response_begin_key(&response, query, key);
        prometheus_response_add(&response, query->from_ns, reading);
        prometheus_response_add(&response, query->to_ns, reading);
        prometheus_response_end_key(&response);
        prometheus_response_end_query(&response);
    }
    prometheus_response_emit(&response, &body);
    if (response.status == SLUICE_OK) {
        Prometheus__ReadResponse *message =
            prometheus__read_response__unpack(nullptr, response.results.size, response.results.data);
        ASSERT(message != nullptr && message->n_results == request->query_count);
        ASSERT(snappy_validate_compressed_buffer((const char *)body.out.data, body.out.size) == SNAPPY_OK);
        prometheus__read_response__free_unpacked(message, nullptr);
    }
    emit_free(&body);
    prometheus_response_deinit(&response);
}

static void run(struct slice body, const char *key, struct json_text reading)
{
    struct prometheus_request request;
    char error[PROMETHEUS_ERROR_BYTES] = "";
    const enum sluice_status status = prometheus_request_init(&request, body, error);
    ASSERT((status == SLUICE_OK) == (error[0] == '\0'));
    if (status == SLUICE_OK)
        respond(&request, key, reading);
    prometheus_request_deinit(&request);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct json_text rest = {(const char *)data, size};
    const struct json_text given = take_line(&rest), reading = take_line(&rest);
    char *key = text_key_error(given.data, given.size) == nullptr ? strndup(given.data, given.size) : strdup("k");
    size_t packed_size = snappy_max_compressed_length(rest.size);
    char *packed = malloc(packed_size);
    ASSERT(key != nullptr && packed != nullptr);
    ASSERT(snappy_compress(rest.data, rest.size, packed, &packed_size) == SNAPPY_OK);
    run((struct slice){rest.data, rest.size}, key, reading);
    run((struct slice){packed, packed_size}, key, reading);
    free(packed);
    free(key);
    return 0;
}
