/* libsluice: advisory reservations of keys. See sluice.h for how calls are answered.
 *
 * A reservation says nothing about the object and blocks no write. Reservations are linearizable, but are kept in a
 * volatile pool and lost with its quorum. Both calls may be repeated. */
#ifndef SLUICE_RESERVATION_H
#define SLUICE_RESERVATION_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_RESERVATION_SECONDS     30U
#define SLUICE_RESERVATION_SECONDS_MAX 300U
#define SLUICE_RESERVATION_HOLDER_MAX  64U

struct sluice_reservation {
    struct sluice_call call;
    const char *key;
    size_t key_size;
    const char *holder;  /* 1 to SLUICE_RESERVATION_HOLDER_MAX ASCII letters and digits */
    const char *subject; /* whose share of the table the reservation uses; NULL: that of all callers without one */
    uint32_t seconds;    /* of cluster time; 0: SLUICE_RESERVATION_SECONDS */
};
/* Reserves the key, or renews the holder's reservation. Answers {"expires_ns"}. CONFLICT: another holder has the key.
 * BUSY: the subject, or all subjects together, have too many reservations. */
void sluice_reserve(struct sluice_client *client, const struct sluice_reservation *request, sluice_done done,
                    void *arg);
/* Ends the holder's reservation. Answers {"released"}, which is false if it had none; nothing is written then. */
void sluice_unreserve(struct sluice_client *client, const struct sluice_reservation *request, sluice_done done,
                      void *arg);

#ifdef __cplusplus
}
#endif

#endif
