/* Prints a key's time in each state for each step, through libsluice.
 *
 * usage: states_caller NODE KEY STEP ZONE TO_NS */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_blocking.h"
#include "api/sluice_series.h"

int main(int argc, char **argv)
{
    struct sluice_client *client = NULL;
    struct sluice_answer *answer = NULL;
    if (argc != 6 || sluice_connect(argv[1], &client)->status != SLUICE_OK)
        return 2;
    const struct sluice_series request = {.key = argv[2],
                                          .key_size = strlen(argv[2]),
                                          .member = "state",
                                          .time_to_ns = strtoull(argv[5], NULL, 10),
                                          .by_object_time = true};
    const struct sluice_aggregate options = {
        .size = sizeof(options), .step = argv[3], .time_zone = argv[4], .states = true};
    sluice_aggregate(client, &request, &options, sluice_keep_answer, (void *)&answer);
    sluice_await(client, &answer);
    if (answer->status != SLUICE_OK)
        (void)puts(answer->detail);
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_state_time *times = answer->objects[i].data;
        for (size_t at = 0; at < answer->objects[i].data_size / sizeof(*times); at++)
            printf("%" PRId64 " %s %" PRIu64 "\n", times[at].start_ns, times[at].state, times[at].duration_ns);
    }
    sluice_answer_free(answer);
    sluice_close(client);
    return 0;
}
