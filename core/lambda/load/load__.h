/* The loader thread, and the validation of uploads. */
#ifndef LAMBDA_LOAD_INTERNAL_H
#define LAMBDA_LOAD_INTERNAL_H

#include "core/lambda/lambda__.h"

/* workers/loader.c */
enum sluice_status lambda__loader_start(struct lambda_host *self) SLUICE_MUST_CHECK;
/* Unloads what is left; all references but those of stuck runs are gone. False: users' code does not return, and the
 * thread is left behind with it. */
bool lambda__loader_stop(struct lambda_host *self);
/* Is it to run in processes of its own? */
bool lambda__isolated(const struct map_lambda *map);
/* Under host->lock: if the version that is being loaded takes long, and none has code here, it goes into service for
 * other nodes to run its events. True: it has just done so. Otherwise it may lower `until`. */
bool lambda__stand_in(struct lambda__slot *slot, uint64_t now, uint64_t *until);
enum lambda__order lambda__ordered(const struct map_lambda *map);
enum lambda_placement lambda__placed(const struct map_lambda *map);
/* `entry` is one of the map's. */
struct lambda *lambda__create(struct lambda_host *host, struct lambda__slot *slot, const struct map *map,
                              const struct map_lambda *entry);
void lambda__free(struct lambda *self);

/* services/files.c */
/* As the map has it: 64 hexadecimal digits. */
void lambda__sha256(const void *data, size_t size, char out[65]);
/* Writes a file that did not exist, for dlopen. */
enum sluice_status lambda__file_write(const char *path, const void *data, size_t size, char *error,
                                      size_t error_size) SLUICE_MUST_CHECK;

/* check.c: kills what runs, and waits for it. */
void lambda__checks_stop(struct lambda_host *self);

#endif
