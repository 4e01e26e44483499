/* The request to take back a lambda's results for withdrawn readings; see docs/design/results.md. Frozen.
 *
 * It has the JSON of a parked event that names the withdrawal, and WITHDRAWN_MEMBER: the first and last event time that
 * are left, and the last version of the first one that is done, or 0. With the "version" 0, no reading is withdrawn:
 * a join's follower asks for the windows that contain the first time. */
#ifndef PROTOCOL_WITHDRAWN_H
#define PROTOCOL_WITHDRAWN_H

#define WITHDRAWN_MEMBER "withdrawn"
/* The name of such an object below RESUME_PREFIX and the lambda's first name. */
#define WITHDRAWN_REQUEST "withdrawal"

#endif
