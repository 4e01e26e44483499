/* Models and code that go into service together are one *rollout*, which `sluice lambda rollback` takes back whole.
 * Each of its models has this label, with a cluster time in nanoseconds from just before the first change. */
#ifndef CLI_COMMON_ROLLOUT_H
#define CLI_COMMON_ROLLOUT_H

#define ROLLOUT_LABEL "sluice/rollout"

#endif
