/* The routes, built from the table of operations. */
#include <pthread.h>
#include <string.h>

#include "core/base/panic.h"
#include "gateway/http/handlers/bulk.h"
#include "gateway/http/handlers/invoke.h"
#include "gateway/http/handlers/large.h"
#include "gateway/http/handlers/prometheus.h"
#include "gateway/http/handlers/series.h"
#include "gateway/http/influx/influx.h"

const char *const route__methods[METHOD_OTHER] = {"GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "PATCH"};

static bool check_pipeline(struct request *request)
{
    const struct headers *headers = &request->headers;
    if (headers->idempotency_key == NULL && headers->object_time == NULL && headers->if_match == NULL &&
        headers->if_none_match == NULL)
        return true;
    reply__problem(request, SLUICE_INVALID,
                   "a pipeline takes no conditions, and each put has its own idempotency_key and object_time");
    return false;
}

/* The operations whose requests or responses are more than JSON. control__run serves all others. */
static const struct endpoint special[] = {
    {.name = "getObject", .check = object__check_get, .run = object__get},
    {.name = "putObject", .body = BODY_VALUE, .check = object__check_put, .run = object__put},
    {.name = "triggerEvent", .body = BODY_VALUE, .check = object__check_put, .run = object__put},
    {.name = "call", .body = BODY_VALUE, .check = invoke__check, .run = object__put},
    {.name = "patchObject", .body = BODY_VALUE, .check = object__check_patch, .run = object__put},
    {.name = "deleteObject", .check = object__check_delete, .run = object__delete},
    {.name = "listObjects", .run = list__run},
    {.name = "getHistory", .no_head = true, .check = history__check, .run = history__run},
    {.name = "getRange", .no_head = true, .check = history__check, .run = range__run},
    {.name = "aggregateKey", .run = series__aggregate},
    {.name = "aggregatePrefix", .run = series__aggregate},
    {.name = "getColumns", .run = series__columns},
    {.name = "getDetections", .run = series__detections},
    {.name = "pipeline", .check = check_pipeline, .run = control__run},
    {.name = "snapshot", .body = BODY_JSON, .run = snapshot__run},
    {.name = "batch", .body = BODY_BATCH, .run = batch__run},
    {.name = "putMany", .body = BODY_LINES, .check = lines__check, .run = lines__run},
    {.name = "influxWrite", .body = BODY_POINTS, .check = influx__check, .run = influx__run},
    {.name = "influxWriteV2", .body = BODY_POINTS, .check = influx__check, .run = influx__run},
    {.name = "influxPing", .run = influx__ping},
    {.name = "influxHealth", .run = influx__health},
    {.name = "prometheusRead", .body = BODY_SNAPPY, .run = prometheus__read},
    {.name = "watch", .no_head = true, .events = true, .check = watch__check, .run = watch__run},
    {.name = "appendToUpload", .body = BODY_CHUNKS, .check = upload__check, .run = upload__append},
    {.name = "backup", .no_head = true, .run = backup__run},
    {.name = "restore", .body = BODY_BACKUP, .check = restore__check, .run = restore__run},
    {.name = "callMirrorTarget", .body = BODY_BACKUP, .check = mirror__check, .run = mirror__run},
    {.name = "callMirrorSource", .body = BODY_JSON, .check = mirror__check, .run = mirror__run},
    {.name = "followLambdaLog", .no_head = true, .events = true, .run = lambda__log},
    {.name = "uploadLambda", .body = BODY_LAMBDA, .check = control__check_upload, .run = control__upload},
    {.name = "getMetrics", .run = status__run_metrics},
    {.name = "getInterface", .run = status__openapi},
    {.name = "getConsole", .run = console__page},
    {.name = "getConsoleFile", .run = console__file},
};

static struct route routes[OPERATIONS_MAX];
static size_t route_count;

static struct endpoint endpoint_of(const struct operation *operation)
{
    struct endpoint out = {.name = operation->name, .run = control__run};
    for (size_t i = 0; i < sizeof(special) / sizeof(special[0]); i++)
        if (strcmp(special[i].name, operation->name) == 0)
            out = special[i];
    ASSERT(out.run != control__run || operation->run != NULL);
    out.operation = operation;
    while (strcmp(route__methods[out.method], operation->method) != 0)
        out.method++;
    size_t count = 0;
    for (const struct parameter *each = operation->parameters; each != NULL && each->name != NULL; each++) {
        if (each->place == IN_QUERY)
            out.query[count++] = each->name;
        else if (each->place != IN_PATH && out.run == control__run)
            out.body = BODY_JSON;
        ASSERT(count <= PARSE_PARAMETERS_MAX);
    }
    return out;
}

static struct route *route_of(size_t index)
{
    const struct operation *operation = &operation_table[index];
    for (size_t i = 0; i < route_count; i++)
        if (strcmp(routes[i].path, operation->path) == 0)
            return &routes[i];
    const char *end = strchr(operation->path, '}');
    struct route *route = &routes[route_count++];
    *route =
        (struct route){.id = index, .path = operation->path, .path_size = strcspn(operation->path, "{"), .suffix = ""};
    if (end != NULL) {
        route->tail = &operation->parameters[0];
        route->suffix = end + 1;
        route->suffix_size = strlen(end + 1);
    }
    return route;
}

static void build_routes(void)
{
    for (size_t i = 0; i < operation_count; i++) {
        struct route *route = route_of(i);
        ASSERT(route->endpoint_count < ROUTE_ENDPOINTS_MAX);
        route->endpoints[route->endpoint_count++] = endpoint_of(&operation_table[i]);
    }
}

void route__init(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, build_routes);
}

const struct route *route__match(const char *path, size_t size, const char **tail, size_t *tail_size)
{
    for (size_t i = 0; i < route_count; i++) {
        const struct route *route = &routes[i];
        size_t length = route->path_size, suffix = route->suffix_size;
        if (size < length + suffix || memcmp(route->path, path, length) != 0)
            continue;
        if (route->tail == NULL && size != length)
            continue;
        if (suffix > 0 && (size == length + suffix || memcmp(path + size - suffix, route->suffix, suffix) != 0))
            continue;
        *tail = path + length;
        *tail_size = size - length - suffix;
        bool segment =
            route->tail != NULL && (route->tail->type == PARAMETER_NAME || route->tail->type == PARAMETER_NUMBER);
        if (segment && memchr(*tail, '/', *tail_size) != NULL)
            continue;
        return route;
    }
    return NULL;
}
