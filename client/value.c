/* A value is a buffer whose tail is zeroed up to a multiple of 8, as it goes into a command. */
#include <string.h>

#include "client/client__.h"

struct sluice_value *sluice_value_create(uint32_t size)
{
    if (size > WIRE_BODY_BYTES_MAX)
        return NULL;
    uint32_t padded = (uint32_t)wire_pad(size);
    struct buf *buf = buf_create(padded);
    if (buf != NULL)
        memset(buf->data + size, 0, padded - size);
    return (struct sluice_value *)(void *)buf;
}

uint8_t *sluice_value_data(struct sluice_value *value)
{
    return ((struct buf *)(void *)value)->data;
}

struct sluice_value *sluice_value_ref(struct sluice_value *value)
{
    return (struct sluice_value *)(void *)buf_ref((struct buf *)(void *)value);
}

void sluice_value_unref(struct sluice_value *value)
{
    buf_unref((struct buf *)(void *)value);
}
