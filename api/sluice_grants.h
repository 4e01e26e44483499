/* For gateways: calls on behalf of a user who has roles only for some prefixes. The rules of sluice.h apply. */
#ifndef SLUICE_GRANTS_H
#define SLUICE_GRANTS_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Restricts the calls that the client starts from now on, until the next call of this function; NULL lifts the
 * restriction. A call keeps the grants with which it started.
 *
 * `grants_json` is {"admin": […], "write": […], "read": […]}. Each prefix ends with a slash or is empty, and "write"
 * repeats the prefixes of "admin".
 *
 * - Calls on lambdas and graphs treat those that the user does not own as missing. An upload gets permissions within
 *   the grants, and is FORBIDDEN if it asks for more or if its name has another owner.
 * - The list of pools and sluice_cluster leave out the pools that the user cannot read.
 * - sluice_quota_put creates a quota only within the user's share of the cluster's quotas.
 *
 * No other call is affected: the caller still has to authorize reads, writes and changes of pools. INVALID if the text
 * is no JSON object or memory is out; the previous restriction stays then. */
enum sluice_status sluice_act_for(struct sluice_client *client, const char *grants_json) SLUICE_MUST_CHECK;

#ifdef __cplusplus
}
#endif
#endif
