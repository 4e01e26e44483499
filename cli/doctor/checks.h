/* The checks of `sluice doctor`. Each adds its findings. */
#ifndef CLI_DOCTOR_CHECKS_H
#define CLI_DOCTOR_CHECKS_H

#include <sys/types.h>

#include "cli/common/cli.h"
#include "cli/doctor/report.h"
#include "node/node.h"

/* --- The host ---------------------------------------------------------------------------------------------------- */

/* Returns the process of the node that runs on the directory, or 0. It gives up on a disk after `timeout_ms`. */
pid_t doctor_check_data(struct findings *out, const char *path, uint32_t free_percent_min, uint32_t timeout_ms);
/* `node` is the process whose limits count; 0: this one. */
void doctor_check_host(struct findings *out, const struct node_options *options, pid_t node);
void doctor_check_devices(struct findings *out, const struct node_options *options, pid_t node);

/* A node refuses writes when less than `floor` is free. Is that near? */
static inline bool doctor_disk_nearly_full(uint64_t free, uint64_t floor, uint64_t total)
{
    return free < floor + total / 20;
}

/* --- The cluster ------------------------------------------------------------------------------------------------- */

void doctor_check_cluster(struct findings *out, const struct cli_common *common);

/* These judge responses of the gateway. `earlier` is a status from at least a second before, or NULL. */
void doctor_check_nodes(struct findings *out, const json_t *status);
void doctor_check_progress(struct findings *out, const json_t *status);
void doctor_check_late(struct findings *out, const json_t *status);
void doctor_check_replacement(struct findings *out, const json_t *status);
void doctor_check_balance(struct findings *out, const json_t *status);
void doctor_check_scrub(struct findings *out, const json_t *status);
void doctor_check_conversion(struct findings *out, const json_t *status);
void doctor_check_domains(struct findings *out, const json_t *status);
bool doctor_shards_are_settled(const json_t *status);
void doctor_check_shards(struct findings *out, const json_t *status, const json_t *earlier);
void doctor_check_lambdas(struct findings *out, const json_t *response);
void doctor_check_mirrors(struct findings *out, const json_t *response);
void doctor_check_alerts(struct findings *out, const json_t *response);
void doctor_check_inputs(struct findings *out, const json_t *response);
void doctor_check_sources(struct findings *out, const json_t *response);
void doctor_check_quotas(struct findings *out, const json_t *response);

#endif
