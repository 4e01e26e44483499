/* Replays parked events when they are due. All of this is the reactor's. */
#ifndef NODE_PARKED_RETRIES_H
#define NODE_PARKED_RETRIES_H

struct node__feed;
struct node__lambdas;
struct version;

/* The feed has started, or serves other versions of its lambda. */
void parked_retries_follow(const struct node__feed *feed);
/* The feed is offered this version of an internal key. */
void parked_retries_notice(const struct node__feed *feed, const struct version *version);
void parked_retries_round(struct node__lambdas *lambdas);
/* After the inner client has stopped. */
void parked_retries_free(struct node__lambdas *lambdas);

#endif
