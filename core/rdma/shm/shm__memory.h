/* Between shm.c (rendezvous, handshake, the peer's end) and shm_memory.c (what passes through memory). */
#ifndef RDMA_SHM_MEMORY_H
#define RDMA_SHM_MEMORY_H

#include "core/rdma/fabric__provider.h"

/* A bit of our bell for the link. False: no memory, or all are taken. */
bool shm__slot_take(struct fabric_link *link);
void shm__slot_give_back(struct fabric_link *link);
/* Sets the link's bit and visits it at every poll, until shm__rest lets it go. */
void shm__attend(struct fabric_link *link);
bool shm__rest(struct fabric_link *link);

enum sluice_status shm__place(struct fabric_link *link, const struct ring__plan *plan,
                              const struct fabric__message *message, uint32_t offset);
bool shm__place_whole(struct fabric_link *link, const struct fabric__message *message, uint32_t bytes);
void shm__publish(struct fabric_link *link);
/* Our own ring takes nothing more. */
void shm__seal(struct fabric_link *link);
void shm__credit(struct fabric_link *link);

#endif
