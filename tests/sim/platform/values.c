/* The real value files under the real log, in most of the runs that write slices. The simulated store keeps
 * its own copies, so only the log's pins keep a value. */
#include <errno.h>

#include "tests/sim/sim.h"

struct value_files *sim_values_open(struct sim_disk *disk)
{
    if (sim.seed % 2 == 0 || sim.seed % 8 == 1)
        return NULL;
    if (disk->value_disk == NULL)
        disk->value_disk = value_disk_create(random_next(&sim.random));
    const struct value_files_options options = {.device = value_disk_device(disk->value_disk, 16 * VALUE_BLOCK_BYTES),
                                                .bytes_min = sim.seed % 8 == 3 ? 1 : 100,
                                                .recent_slots = 64};
    value_files_close(disk->values);
    if (value_files_open(&options, &disk->values) != SLUICE_OK)
        sim_fail("value files cannot be opened");
    return disk->values;
}

uint64_t sim_values_stored(void *arg, uint32_t group, uint64_t epoch)
{
    const struct versions *kept = ((const struct sim_node *)arg)->store[group].closed;
    (void)epoch;
    return kept == NULL ? 0 : versions_applied(kept, NULL);
}

void sim_values_collect(struct sim_disk *disk)
{
    struct value_sweep sweep;
    if (disk->values == NULL)
        return;
    enum sluice_status status = value_sweep_begin(disk->values, &sweep);
    if (status == SLUICE_OK)
        status = value_sweep_free(disk->values, &sweep, NULL);
    value_sweep_end(disk->values, &sweep, true);
    if (status != SLUICE_OK && !value_disk_failed(disk->value_disk))
        sim_fail("value files cannot be swept: %s", sluice_status_text(status));
    if (random_below(&sim.random, 4) == 0)
        value_disk_fail(disk->value_disk, random_below(&sim.random, 20), 1, ENOSPC);
}

bool sim_values_rot(struct sim_disk *disk)
{
    return disk->value_disk != NULL && value_disk_rot(disk->value_disk, 1 + (uint32_t)random_below(&sim.random, 3)) > 0;
}
