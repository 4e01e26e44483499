#include "protocol/lambda/graph/graph_time.h"

#include <jansson.h>
#include <stddef.h>

#define US UINT64_C(1000)
#define MS (1000 * US)
#define S  (1000 * MS)

const uint64_t graph_time_bounds_ns[GRAPH_TIME_BOUNDS] = {
    100 * US, 200 * US, 500 * US, 1 * MS, 2 * MS, 5 * MS, 10 * MS, 20 * MS, 50 * MS, 100 * MS, 200 * MS,
    500 * MS, 1 * S,    2 * S,    5 * S,  10 * S, 20 * S, 50 * S,  100 * S, 200 * S, 500 * S,  1000 * S,
};

void graph_time_note(struct graph_time *self, uint64_t ns)
{
    size_t bucket = 0;
    while (bucket < GRAPH_TIME_BOUNDS && ns > graph_time_bounds_ns[bucket])
        bucket++;
    self->buckets[bucket]++;
    self->sum_ns += ns;
}

uint64_t graph_time_count(const struct graph_time *self)
{
    uint64_t count = 0;
    for (size_t i = 0; i <= GRAPH_TIME_BOUNDS; i++)
        count += self->buckets[i];
    return count;
}

uint64_t graph_time_percentile(const struct graph_time *self, unsigned percent)
{
    double wanted = (double)graph_time_count(self) * percent / 100, below = 0;
    for (size_t i = 0; i < GRAPH_TIME_BOUNDS; i++) {
        double here = (double)self->buckets[i];
        if (here > 0 && below + here >= wanted) {
            double from = i == 0 ? 0 : (double)graph_time_bounds_ns[i - 1], to = (double)graph_time_bounds_ns[i];
            return (uint64_t)(from + (to - from) * (wanted - below) / here);
        }
        below += here;
    }
    return self->buckets[GRAPH_TIME_BOUNDS] == 0 ? 0 : graph_time_bounds_ns[GRAPH_TIME_BOUNDS - 1];
}

json_t *graph_time_json(const struct graph_time *self)
{
    json_t *buckets = json_array();
    size_t used = GRAPH_TIME_BOUNDS + 1;
    while (used > 0 && self->buckets[used - 1] == 0)
        used--;
    for (size_t i = 0; i < used; i++)
        json_array_append_new(buckets, json_integer((json_int_t)self->buckets[i]));
    return json_pack("{s:I, s:o}", "sum_ns", (json_int_t)self->sum_ns, "buckets", buckets);
}

void graph_time_add(struct graph_time *self, const json_t *document)
{
    const json_t *buckets = json_object_get(document, "buckets");
    for (size_t i = 0; i < json_array_size(buckets) && i <= GRAPH_TIME_BOUNDS; i++)
        self->buckets[i] += (uint64_t)json_integer_value(json_array_get(buckets, i));
    self->sum_ns += (uint64_t)json_integer_value(json_object_get(document, "sum_ns"));
}
