#include <criterion/criterion.h>
#include <jansson.h>

#include "protocol/lambda/graph/graph_time.h"

#define MS UINT64_C(1000000)

Test(graph_time, percentiles_lie_within_the_bucket_where_so_many_are_reached)
{
    struct graph_time time = {0};
    cr_assert_eq(graph_time_percentile(&time, 50), 0, "nothing was counted");
    for (int i = 0; i < 98; i++)
        graph_time_note(&time, 3 * MS);
    graph_time_note(&time, 70 * MS);
    graph_time_note(&time, 70 * MS);
    cr_assert_eq(graph_time_count(&time), 100);
    cr_assert_eq(time.sum_ns, 434 * MS);
    uint64_t half = graph_time_percentile(&time, 50), most = graph_time_percentile(&time, 99);
    cr_assert(half > 2 * MS && half < 5 * MS, "%llu", (unsigned long long)half);
    cr_assert_eq(most, 75 * MS, "half of those between 50 and 100 ms: %llu", (unsigned long long)most);
}

Test(graph_time, bounds_belong_to_their_bucket_and_what_is_beyond_all_is_counted)
{
    struct graph_time time = {0};
    for (size_t i = 0; i < GRAPH_TIME_BOUNDS; i++) {
        cr_assert(i == 0 || graph_time_bounds_ns[i] > graph_time_bounds_ns[i - 1]);
        graph_time_note(&time, graph_time_bounds_ns[i]);
        cr_assert_eq(time.buckets[i], 1);
    }
    struct graph_time late = {0};
    graph_time_note(&late, UINT64_C(5000000) * MS);
    cr_assert_eq(late.buckets[GRAPH_TIME_BOUNDS], 1);
    cr_assert_eq(graph_time_percentile(&late, 50), graph_time_bounds_ns[GRAPH_TIME_BOUNDS - 1]);
}

Test(graph_time, documents_are_added_up)
{
    struct graph_time time = {0}, sum = {0};
    graph_time_note(&time, 1);
    graph_time_note(&time, 3 * MS);
    json_t *document = graph_time_json(&time);
    cr_assert_eq(json_array_size(json_object_get(document, "buckets")), 6, "no zeros behind the last one");
    graph_time_add(&sum, document);
    graph_time_add(&sum, document);
    graph_time_add(&sum, NULL);
    cr_assert_eq(sum.sum_ns, 2 * time.sum_ns);
    for (size_t i = 0; i <= GRAPH_TIME_BOUNDS; i++)
        cr_assert_eq(sum.buckets[i], 2 * time.buckets[i]);
    json_decref(document);
}
