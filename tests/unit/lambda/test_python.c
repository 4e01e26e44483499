/* Uploads in Python, from their text to their effects: found by what they import, run by the adapter on the host's
 * threads. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/run/run__.h"
#include "fake.h"

Test(python, what_a_text_imports_says_what_it_is)
{
    static const struct {
        const char *text;
        enum lambda__language language;
    } texts[] = {
        {"import sluice_lambda", LAMBDA__PYTHON},
        {"# greets\nfrom sluice_lambda import on_key\r\n", LAMBDA__PYTHON},
        {"try:\n\timport os, sluice_lambda as s\n", LAMBDA__PYTHON},
        {"import os # sluice_lambda", LAMBDA__BINARY},
        {"sluice_lambda", LAMBDA__BINARY},
        {"", LAMBDA__BINARY},
        {"import sluice_lambda\n\033[2J", LAMBDA__BINARY},
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
        cr_expect_eq(lambda__language(texts[i].text, strlen(texts[i].text)), texts[i].language, "%s", texts[i].text);
    cr_expect_eq(lambda__language("import sluice_lambda\0", 21), LAMBDA__BINARY);
}

static const char counting[] = "import sluice_lambda, time\n"
                               "totals = {}\n"
                               "@sluice_lambda.on_prefix('in/')\n"
                               "def count(event, context):\n"
                               "    totals[event.key] = totals.get(event.key, 0) + int(bytes(event.value))\n"
                               "    context.get('x')\n" /* others run Python meanwhile */
                               "    context.put('out/' + event.key[3:], str(totals[event.key]))\n";

static char path[] = "/tmp/sluice-python-test.XXXXXX";

static void text_save(struct fake *fake, const char *text)
{
    int fd = mkstemp(path);
    cr_assert(fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text));
    close(fd);
    for (int i = 1; i < 8; i++)
        snprintf(fake->files[i], sizeof(fake->files[i]), "%s", path);
}

static int ignored(const struct sluice_host *host, struct sluice_context *context, const struct sluice_event *event,
                   void *closure)
{
    (void)host;
    (void)context;
    (void)event;
    (void)closure;
    return 0;
}

Test(python, several_keys_at_once_each_in_order_and_an_upgrade_starts_afresh)
{
    enum { KEYS = 8, EVENTS = 50 };
    struct fake *fake = fake_create();
    text_save(fake, counting);
    struct lambda_host_options options = fake_options(fake);
    struct lambda_host *host;
    char error[256];
    cr_assert_eq(lambda_host_create(&options, &host, error, sizeof(error)), SLUICE_OK);
    for (uint64_t version = 1; version <= 2; version++) {
        const struct fake_lambda one = {"counting", version, SLUICE_PREFIX, "in/", ignored, NULL, false};
        fake_load(host, fake, &one, 1);
        struct lambda *lambda = fake_lambda(host, "counting");
        struct lambda_feed *feed;
        cr_assert_eq(lambda_feed_start(host, lambda, 1, version, 1, 0, &feed), SLUICE_OK);
        size_t before = fake_write_count(fake);
        for (unsigned i = 0; i < KEYS * EVENTS; i++) {
            char key[16];
            snprintf(key, sizeof(key), "in/%u", i % KEYS);
            cr_assert(fake_offer(feed, key, i + 1, 0, "1"));
        }
        EVENTUALLY(fake_write_count(fake) == before + KEYS * EVENTS, "%zu effects", fake_write_count(fake));
        unsigned totals[KEYS] = {0};
        for (size_t i = before; i < before + KEYS * EVENTS; i++) {
            struct fake_write write = fake_write_at(fake, i);
            unsigned key = (unsigned)(write.key[4] - '0');
            cr_assert_eq(strtoul(write.value, NULL, 10), ++totals[key], "%s is %s", write.key, write.value);
        }
        lambda_feed_stop(feed);
        lambda_unref(lambda);
    }
    lambda_host_destroy(host);
    unlink(path);
    fake_destroy(fake);
}
