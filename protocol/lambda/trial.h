/* A trial runs copies of lambdas over history. docs/design/trials.md has the steps.
 *
 * A copy's configuration is {TRIAL_MEMBER: {...}, "config": the lambda's own}. Its sandbox then writes each key below a
 * prefix, as a *shadow*. The members of TRIAL_MEMBER:
 *
 *     results     the prefix of the shadows
 *     shadowed    the outputs of the earlier stages (graph/stages.h); it reads and watches their shadows instead
 *     models      an object: for the key of a resource, the key to load instead
 *     from, to    the event times of the origins that it runs
 *     fan_in_ns   the timeout of its fan-in, if it has earlier stages */
#ifndef PROTOCOL_LAMBDA_TRIAL_H
#define PROTOCOL_LAMBDA_TRIAL_H

#define TRIAL_MEMBER "sluice/trial"
#define TRIAL_LEVEL  8

#endif
