/* Serves the web console's files. They hold no data of the store, so they need no token. */
#include "gateway/http/handlers/console.h"

#include <stdio.h>
#include <string.h>

#include "gateway/http/http__.h"
#include "protocol/text/file_type.h"

/* Trusted Types without a policy make the browser refuse to turn a string into markup or into the address of a script,
 * so stored text stays text even if the console has a mistake. The exception is import(), which it must not use:
 * 'self' covers stored objects too. */
static const char policy[] = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob: data:; "
                             "media-src 'self' blob:; connect-src 'self'; base-uri 'none'; form-action 'none'; "
                             "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

static void add_content_type(struct MHD_Response *response, const char *name)
{
    char header[64];
    const char *type = file_type_of(name);
    (void)snprintf(header, sizeof(header), "%s; charset=utf-8", type != NULL ? type : "text/plain");
    reply__header(response, "Content-Type", header);
}

static void serve(struct request *request, const char *name)
{
    const struct console_file *file = console_files;
    while (file->name != NULL && strcmp(file->name, name) != 0)
        file++;
    if (file->name == NULL) {
        reply__problem(request, SLUICE_NOT_FOUND, "the console has no such file; its page is at /");
        return;
    }
    struct MHD_Response *response =
        MHD_create_response_from_buffer(file->size, (void *)(uintptr_t)file->data, MHD_RESPMEM_PERSISTENT);
    if (response != NULL) {
        add_content_type(response, name);
        reply__header(response, "ETag", file->tag);
        reply__header(response, "Cache-Control", "no-cache");
        reply__header(response, "Content-Security-Policy", policy);
        reply__header(response, "X-Content-Type-Options", "nosniff");
        reply__header(response, "Referrer-Policy", "no-referrer");
        reply__header(response, "Cross-Origin-Opener-Policy", "same-origin");
    }
    const char *cached = request->headers.if_none_match;
    reply__response(request, cached != NULL && strstr(cached, file->tag) != NULL ? 304 : 200, response);
}

void console__page(struct request *request)
{
    serve(request, "index.html");
}

void console__file(struct request *request)
{
    serve(request, request->key);
}
