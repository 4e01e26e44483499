/* The option "deletes". Below its cluster level, every lambda gets deletes: the cluster map then leaves the option out,
 * and its readers set it. So those lambdas have it as a stored option once the level rises. */
#ifndef PROTOCOL_LAMBDA_DELETES_H
#define PROTOCOL_LAMBDA_DELETES_H

#include <stdint.h>

#define LAMBDA_DELETES "deletes"
constexpr uint32_t LAMBDA_DELETES_LEVEL = 8;

static inline bool lambda_deletes_implied(uint32_t level)
{
    return level < LAMBDA_DELETES_LEVEL;
}

#endif
