#include "video/diagnosis.h"

#include <ctype.h>
#include <curl/curl.h>
#include <stdbool.h>
#include <string.h>

#include "cli/common/cli.h"

#define TEXT_BYTES 2048

static _Thread_local struct diagnosis *current;
static _Thread_local char hidden[TEXT_BYTES];

void diagnosis_attach(struct diagnosis *self)
{
    current = self;
}

void diagnosis_hide(const char *url)
{
    char *decoded = cli_must(curl_easy_unescape(NULL, url, 0, NULL));
    (void)snprintf(hidden, sizeof(hidden), "%s %s", url, decoded);
    curl_free(decoded);
}

void diagnosis_set_cause(const char *cause)
{
    if (current == NULL)
        return;
    pthread_mutex_lock(&current->lock);
    (void)snprintf(current->cause, sizeof(current->cause), "%s", cause);
    pthread_mutex_unlock(&current->lock);
}

static size_t word_size(const char *text)
{
    size_t size = 0;
    while (isalnum((unsigned char)text[size]))
        size++;
    return size;
}

static bool has_word(const char *text, const char *word, size_t size)
{
    for (; *text != '\0'; text += word_size(text) > 0 ? word_size(text) : 1)
        if (word_size(text) == size && strncasecmp(text, word, size) == 0)
            return true;
    return false;
}

/* Whether the text between two spaces has an SRTP key, or a word of the address that came from an argument of the
 * format. */
static bool reveals(const char *token, const char *format)
{
    if (strstr(format, "%s") == NULL && strstr(format, "*s") == NULL)
        return false;
    for (const char *at = token; *at != '\0'; at++) {
        const size_t size = word_size(at);
        if (size > 0 ? has_word(hidden, at, size) && !has_word(format, at, size) : !isprint((unsigned char)*at))
            return true;
        at += size > 0 ? size - 1 : 0;
    }
    return strstr(token, "://") != NULL || strstr(token, "inline:") != NULL;
}

void diagnosis_add_message(const char *format, va_list arguments)
{
    if (current == NULL)
        return;
    char text[TEXT_BYTES], message[sizeof(current->messages[0])] = "", *rest = NULL;
    (void)vsnprintf(text, sizeof(text), format, arguments);
    for (char *token = strtok_r(text, " \r\n", &rest); token != NULL; token = strtok_r(NULL, " \r\n", &rest)) {
        const size_t size = strlen(message);
        (void)snprintf(message + size, sizeof(message) - size, "%s%s", size > 0 ? " " : "",
                       reveals(token, format) ? "***" : token);
    }
    pthread_mutex_lock(&current->lock);
    bool known = *message == '\0';
    for (int i = 0; i < DIAGNOSIS_MESSAGES; i++)
        known |= strcmp(current->messages[i], message) == 0;
    if (!known) {
        memmove(current->messages, current->messages + 1, sizeof(current->messages) - sizeof(message));
        memcpy(current->messages[DIAGNOSIS_MESSAGES - 1], message, sizeof(message));
    }
    pthread_mutex_unlock(&current->lock);
}

void diagnosis_append(struct diagnosis *self, struct bytes *out)
{
    pthread_mutex_lock(&self->lock);
    cli_must_status(bytes_printf(out, "%s", *self->cause != '\0' ? self->cause : "the camera does not respond"));
    for (int i = 0, shown = 0; i < DIAGNOSIS_MESSAGES; i++)
        if (*self->messages[i] != '\0')
            cli_must_status(bytes_printf(out, "%s%s", shown++ == 0 ? "; FFmpeg: " : " | ", self->messages[i]));
    pthread_mutex_unlock(&self->lock);
}

void diagnosis_forget_messages(struct diagnosis *self)
{
    pthread_mutex_lock(&self->lock);
    memset(self->messages, 0, sizeof(self->messages));
    pthread_mutex_unlock(&self->lock);
}
