/* Wakes the host's threads. Any thread may call these, with or without the lock. */
#ifndef LAMBDA_WAKE_INTERNAL_H
#define LAMBDA_WAKE_INTERNAL_H

#include "core/lambda/lambda__.h"

/* One more worker looks for work. */
void lambda__worker_wake(struct lambda_host *self);
/* Has one nothing to do? */
bool lambda__worker_idle(const struct lambda_host *self);
/* A worker takes back its announcement of sleep. False: somebody has promised it a wake-up already. */
bool lambda__sleep_withdraw(struct lambda_host *self);
/* Wakes the near worker on whatever processor. False: it is awake. */
bool lambda__near_wake(struct lambda_host *self);
/* True: it sleeps, and the caller has to wake it. */
bool lambda__near_claim(struct lambda__near *near);
void lambda__keeper_wake(struct lambda_host *self);
void lambda__wait_wake(sem_t *wake);
/* Where a thread may run from now on; a negative processor: wherever this process may. */
bool lambda__keep_to(pid_t thread, int processor);

#endif
