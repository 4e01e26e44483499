#include "cli/backup/image/restore.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/backup/backup_notes.h"
#include "cli/backup/image/load.h"
#include "cli/backup/image/site.h"
#include "cli/common/temporary.h"

#define OMIT_BYTES 64

static struct image_load plan_load(const struct restore_images *self, char omit[OMIT_BYTES])
{
    (void)snprintf(omit, OMIT_BYTES, "%s%s%s%s", self->no_lambdas ? ",lambdas" : "",
                   self->site->no_holds ? ",holds" : "", self->site->no_mirrors ? ",mirrors" : "",
                   self->no_selectors ? ",selectors" : "");
    return (struct image_load){
        .store = self->site->common, .omit = omit[0] != '\0' ? omit + 1 : NULL, .progress.verb = "restored"};
}

static int refused(const struct restore_images *self, int code)
{
    cli_complain(self->site->common, "nothing was restored");
    return code;
}

static bool has_selector(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_object_get(json_array_get(list, i), "selector") != NULL)
            return true;
    return false;
}

/* Ends a restore that has closed the store. `code` tells how sending the images went. */
static int finish(const struct restore_images *self, struct image_load *load, int code, const json_t *last,
                  const struct backup_notes *notes)
{
    struct restore_site *site = self->site;
    const json_t *map = json_object_get(last, "map");
    const bool pauses = site->no_tokens || site->no_inputs;
    if (code == CLI_OK)
        code = image_load_end(load, pauses);
    if (code == CLI_OK && pauses)
        code = image_site_remove_unwanted(site);
    if (code == CLI_OK && pauses)
        code = image_load_end(load, false);
    if (code != CLI_OK) {
        cli_complain(site->common, "the restore is incomplete; fix the cause and run the same command again");
        return code;
    }
    restore_site_claim_folder(site);
    printf("%llu versions are restored\n", (unsigned long long)load->progress.versions);
    if (self->no_selectors &&
        (has_selector(json_object_get(map, "pools")) || has_selector(json_object_get(map, "lambdas"))))
        restore_site_omit(site, "the selectors of pools and lambdas: --no-selectors");
    code = image_site_report(site, map, !self->no_lambdas);
    return code == CLI_OK ? backup_notes_verdict(notes, site->common, "the restored store") : code;
}

/* --- Files --- */

static int extract_versions(struct restore_images *self, const struct image_chain *chain, const char *reason)
{
    cli_complain(self->site->common,
                 "%s, so this restore moves versions, through a temporary store in %s. It carries objects, "
                 "definitions and waiting events, but no causes or records of runs",
                 reason, temporary_folder());
    self->versions = (struct image_versions){.common = self->site->common,
                                             .scratch = &self->scratch,
                                             .at = self->site->at,
                                             .objects = !self->only_lambdas,
                                             .lambdas = !self->no_lambdas,
                                             .skip_backlog = self->skip_backlog,
                                             .before = self->before};
    const int code = image_versions_extract(&self->versions, chain);
    return code == CLI_OK ? code : refused(self, code);
}

static int load_chain(struct restore_images *self, const struct image_chain *chain)
{
    char omit[OMIT_BYTES];
    struct image_load load = plan_load(self, omit);
    struct backup_notes notes = {0};
    int code =
        image_load_begin(&load, backup_text(chain->images[0].facts, "id"), &chain->images[chain->length - 1].first);
    if (code == CLI_OK) {
        for (size_t i = 0; i < chain->length; i++)
            backup_notes_take_end(&notes, self->site->common, chain->images[i].facts);
        code = finish(self, &load, image_load_chain(&load, chain, chain->length), image_chain_last(chain), &notes);
    } else {
        code = load.mismatch != NULL ? extract_versions(self, chain, load.mismatch) : refused(self, code);
    }
    image_load_free(&load);
    return code;
}

int restore_images_in_files(struct restore_images *self, const struct backup_link *const *links, size_t count)
{
    const struct cli_common *common = self->site->common;
    const uint64_t at = self->site->at;
    struct image_chain chain = {0};
    int code = CLI_ERROR;
    if (!image_chain_read(&chain, common, links, count, at)) {
        code = refused(self, CLI_ERROR);
    } else if (at > backup_time(image_chain_last(&chain), "at_ns")) {
        cli_complain(common, "no backup here reaches that time; the last is of %s",
                     backup_text(image_chain_last(&chain), "at"));
        code = refused(self, CLI_ERROR);
    } else if (self->only_lambdas) {
        code = extract_versions(self, &chain, "--only-lambdas takes a part of the site");
    } else if (at != 0 && at != backup_time(image_chain_last(&chain), "at_ns")) {
        restore_site_know(self->site, backup_time(image_chain_last(&chain), "at_ns"), at);
        code = extract_versions(self, &chain, "--at is not the time of a backup");
    } else {
        code = load_chain(self, &chain);
    }
    image_chain_free(&chain);
    return code;
}

/* --- Standard input --- */

bool restore_images_are_piped(void)
{
    uint8_t head[offsetof(struct backup_block, kind)];
    struct backup_block block = {0};
    size_t size = fread(head, 1, sizeof(head), stdin);
    memcpy(&block, head, size);
    while (size > 0)
        (void)ungetc(head[--size], stdin); /* glibc takes back any number of bytes */
    return block.magic == BACKUP_MAGIC && block.version == BACKUP_VERSION_IMAGE;
}

/* An image tells its time only at its end, and the temporary store may need the chain twice. `first` has been read. */
static int spool(struct restore_images *self, const struct bytes *first)
{
    const struct cli_common *common = self->site->common;
    char buffer[1 << 16];
    struct backup_link link = {.path = scratch_path(&self->scratch, common, "standard input")};
    if (link.path == NULL)
        return refused(self, CLI_ERROR);
    FILE *out = fopen(link.path, "we");
    bool good = out != NULL && fwrite(first->data, 1, first->size, out) == first->size;
    for (size_t size = 0; good && (size = fread(buffer, 1, sizeof(buffer), stdin)) > 0;)
        good = fwrite(buffer, 1, size, out) == size;
    good = out != NULL && fclose(out) == 0 && good && ferror(stdin) == 0;
    if (!good)
        cli_complain(common, "standard input cannot be copied to %s: %s; set TMPDIR, or restore from files",
                     temporary_folder(), strerror(errno));
    const int code =
        good ? restore_images_in_files(self, &(const struct backup_link *){&link}, 1) : refused(self, CLI_ERROR);
    (void)remove(link.path);
    free(link.path);
    return code;
}

/* The file is at the first block. */
static int load_stream(const struct restore_images *self, struct image_load *load, struct backup_file *file)
{
    const struct cli_common *common = self->site->common;
    struct backup_notes notes = {0};
    json_auto_t *facts = NULL;
    int code = CLI_OK, more = 1;
    for (; code == CLI_OK && more == 1; more = code == CLI_OK ? backup_file_next(common, file) : 0) {
        const bool good = (file->block.kind != BACKUP_BEGIN || image_follows(common, file, facts)) &&
                          image_note_facts(common, file, &facts);
        code = good ? image_load_block(load, file) : CLI_ERROR;
        if (file->block.kind == BACKUP_END)
            backup_notes_take_end(&notes, common, facts);
    }
    backup_progress(&load->progress, true);
    return finish(self, load, more < 0 ? CLI_ERROR : code, facts, &notes);
}

int restore_images_piped(struct restore_images *self)
{
    const struct cli_common *common = self->site->common;
    char omit[OMIT_BYTES];
    struct image_load load = plan_load(self, omit);
    struct backup_file file;
    struct bytes first = {0};
    int code = CLI_ERROR;
    const bool direct = self->site->at == 0 && !self->only_lambdas;
    if (backup_file_open(common, &file, "-") && backup_file_next(common, &file) == 1 &&
        image_follows(common, &file, NULL)) {
        backup_file_append_block(&file, &first);
        code = direct ? image_load_begin(&load, backup_text(file.begin, "id"), &first) : CLI_OK;
    }
    if (load.mismatch != NULL || (code == CLI_OK && !direct))
        code = spool(self, &first);
    else
        code = code == CLI_OK ? load_stream(self, &load, &file) : refused(self, code);
    bytes_free(&first);
    backup_file_close(&file);
    image_load_free(&load);
    return code;
}

void restore_images_free(struct restore_images *self)
{
    image_versions_free(&self->versions);
    scratch_remove(&self->scratch);
}
