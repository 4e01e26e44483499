/* The MQTT bridge: every topic has a valid key that leads back to it, every key has a valid topic, and an accepted
 * event time is plausible. The input is a topic, which is also a field's path, a line feed, and a payload. */
#include <mosquitto.h>
#include <stdlib.h>
#include <string.h>

#include "cli/bridge/event_time.h"
#include "cli/bridge/payload.h"
#include "cli/bridge/topic.h"
#include "cli/common/cli.h"
#include "core/base/clock.h"
#include "core/base/text.h"

#define PREFIX "farm/"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_topic(const char *text)
{
    return *text != '\0' && strpbrk(text, "+#") == NULL &&
           mosquitto_validate_utf8(text, (int)strlen(text)) == MOSQ_ERR_SUCCESS;
}

static void check_names(const char *text)
{
    struct bytes key = {0}, back = {0}, topic = {0};
    const size_t size = strlen(text);
    ASSERT(size > UINT16_MAX ||
           topic_text_valid(text, size) == (mosquitto_validate_utf8(text, (int)size) == MOSQ_ERR_SUCCESS));
    if (size > 0) {
        const bool whole = topic_to_key(PREFIX, text, &key);
        ASSERT(text_key_error(cli_text(&key), key.size) == NULL);
        topic_from_key(cli_text(&key) + strlen(PREFIX), &back);
        ASSERT(!whole || !is_topic(text) || strcmp(cli_text(&back), text) == 0);
    }
    if (text_key_error(text, strlen(text)) == NULL) {
        topic_from_key(text, &topic);
        ASSERT(is_topic(cli_text(&topic)));
    }
    bool matches = false;
    if (mosquitto_sub_topic_check(text) == MOSQ_ERR_SUCCESS &&
        mosquitto_topic_matches_sub(text, "a/b/c", &matches) == MOSQ_ERR_SUCCESS)
        ASSERT(topic_filter_reaches(text, "a/b/") || !matches);
    bytes_free(&key);
    bytes_free(&back);
    bytes_free(&topic);
}

static void check_payload(const char *path, struct slice payload)
{
    json_t *value = payload_field(payload, path);
    uint64_t ns = 0;
    if (value != NULL && event_time_read(value, 0, &ns) == NULL)
        ASSERT(ns / NS_PER_S >= EVENT_TIME_S_MIN && ns / NS_PER_S < EVENT_TIME_S_END);
    ASSERT(strpbrk(payload_type(payload, path), "\r\n") == NULL);
    json_decref(value);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static bool has_zone;
    has_zone = has_zone || event_time_set_zone("Europe/Berlin");
    const uint8_t *line_end = memchr(data, '\n', size);
    const size_t line_size = line_end != NULL ? (size_t)(line_end - data) : size;
    char *line = cli_must(strndup((const char *)data, line_size));
    check_names(line);
    if (line_end != NULL)
        check_payload(line, (struct slice){line_end + 1, size - line_size - 1});
    free(line);
    return 0;
}
