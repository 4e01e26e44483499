/* A lambda's health as text, for `lambda ls` and the doctor. */
#ifndef CLI_LAMBDA_HEALTH_H
#define CLI_LAMBDA_HEALTH_H

#include <jansson.h>
#include <stdbool.h>

struct cli_health {
    char status[16], limit[16], summary[512], advice[256]; /* "" for null */
    char busy[48], age[32], skipped[16];                   /* "-" if unknown */
    bool unhealthy;
};

struct cli_health cli_health_of(const json_t *lambda);

#endif
