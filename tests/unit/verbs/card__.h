/* Between the card's two halves: its verbs and its connection manager. Everything under one lock. */
#ifndef TEST_CARD_INNER_H
#define TEST_CARD_INNER_H

#include <pthread.h>
#include <rdma/rdma_cma.h>

#include "tests/unit/verbs/card.h"

struct card_event_queue {
    int fd; /* an eventfd that counts them */
    void *items[256];
    unsigned first, count;
};
void card__queue_init(struct card_event_queue *self);
void card__queue_deinit(struct card_event_queue *self);
void card__queue_push(struct card_event_queue *self, void *item);
/* NULL with EAGAIN. */
void *card__queue_pop(struct card_event_queue *self);

extern pthread_mutex_t card__lock;
extern struct card_figures card__figures;
extern bool card__absent;
/* The device that serves an address, as the connection manager has it open. */
struct ibv_context *card__context(const struct sockaddr *address);
void card__removed(void); /* the connection manager's part */

#endif
