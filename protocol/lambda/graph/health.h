/* The one judgment of a lambda's health. The CLI, the doctor, the console and the alerts only display it. */
#ifndef SLUICE_LAMBDA_HEALTH_H
#define SLUICE_LAMBDA_HEALTH_H

#define HEALTH_AWAITS_SOURCE "a source of the pool" /* begins "awaited" in a node's status of such a join */

struct json_t;

/* Takes a Lambda and returns its LambdaHealth, both as in openapi.yaml; NULL without memory. `join_error` is the
 * message of wait_for_check, or NULL. */
struct json_t *lambda_health(const struct json_t *lambda, const char *join_error);

#endif
