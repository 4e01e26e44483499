#include "client/lambda/graph_check.h"

#include <stdio.h>
#include <string.h>

#include "core/base/pattern.h"
#include "protocol/map/map.h"

/* Does the pattern match only keys below the prefix? */
static bool within(int kind, const char *text, const char *prefix)
{
    char error[256];
    size_t size;
    struct pattern *pattern = NULL;
    if (pattern_compile(kind, text, strlen(text), &pattern, error, sizeof(error)) != SLUICE_OK)
        return false;
    const char *begins = pattern_prefix(pattern, &size);
    bool good = size >= strlen(prefix) && memcmp(begins, prefix, strlen(prefix)) == 0;
    pattern_destroy(pattern);
    return good;
}

bool graph_check_watch(struct graph_check *self, const struct graph *graph, size_t vertex, int kind, const char *text)
{
    const char *prefix = graph->vertices[vertex].prefix;
    if (text != NULL && (kind >= MAP_WATCH_DELTAS || within(kind, text, prefix)))
        return true;
    (void)snprintf(self->error, sizeof(self->error),
                   "vertices[%zu].prefix is \"%.100s\", but %.48s watches \"%.100s\" with this config: make them agree",
                   vertex, prefix, graph->vertices[vertex].lambda, text == NULL ? "" : text);
    return false;
}

static bool same_member(const json_t *left, const json_t *right, const char *name)
{
    const json_t *a = json_object_get(left, name), *b = json_object_get(right, name);
    return a == b || json_equal(a, b);
}

bool graph_check_same_backfill(const json_t *former, const struct graph_vertex *vertex)
{
    const json_t *vertices = json_object_get(former, "vertices");
    for (size_t i = 0; i < json_array_size(vertices); i++) {
        const json_t *each = json_array_get(vertices, i);
        if (same_member(each, vertex->json, "name"))
            return same_member(each, vertex->json, "from") && same_member(each, vertex->json, "pins");
    }
    return false;
}
