/* Replaces a function of libmosquitto, also for the library's own calls.
 *
 * The library drops the connection when a topic or property has a control character or is not UTF-8. Some brokers
 * forward such a message, and deliver it again on each new connection, so it would block all later ones. The bridge
 * checks what it sends with topic_text_valid instead. */
#include <mosquitto.h>

#include "cli/bridge/topic.h"

int mosquitto_validate_utf8(const char *str, int len)
{
    if (str == NULL || len < 0 || len > UINT16_MAX)
        return MOSQ_ERR_INVAL;
    /* A zero byte would cut the string short. Only the library's own copy of a received string can have one. */
    for (int i = 0; i < len; i++)
        if (str[i] == '\0')
            ((char *)str)[i] = TOPIC_ZERO_BYTE;
    return MOSQ_ERR_SUCCESS;
}
