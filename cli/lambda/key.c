/* lambda key: who may sign lambdas; and the signing. */
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "protocol/lambda/files/signature.h"

/* --- Signing ----------------------------------------------------------------------------------------------------- */

static bool read_private(const struct cli_common *common, const char *path, EVP_PKEY **out)
{
    FILE *file = fopen(path, "re");
    *out = file == NULL ? NULL : PEM_read_PrivateKey(file, NULL, NULL, NULL); /* asks for a passphrase */
    if (file != NULL)
        fclose(file);
    if (*out != NULL && EVP_PKEY_get_id(*out) == EVP_PKEY_ED25519)
        return true;
    cli_complain(
        common,
        "%s: expected an Ed25519 private key in PEM; make one with: openssl genpkey -algorithm ed25519 -out KEYFILE",
        path);
    EVP_PKEY_free(*out);
    ERR_clear_error();
    return false;
}

bool cli_sign_lambda(const struct cli_common *common, const char *key_path, const char *name, const char *sha256,
                     struct bytes *out)
{
    uint8_t signature[64];
    char message[SIGNATURE_MESSAGE_BYTES_MAX];
    size_t size = sizeof(signature);
    EVP_PKEY *key = NULL;
    if (!read_private(common, key_path, &key))
        return false;
    EVP_MD_CTX *context = cli_must(EVP_MD_CTX_new());
    bool good = EVP_DigestSignInit(context, NULL, NULL, NULL, key) == 1 &&
                EVP_DigestSign(context, signature, &size, (const uint8_t *)message,
                               signature_message(name, sha256, message)) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    if (good)
        cli_base64_encode(signature, size, out);
    else
        cli_complain(common, "%s: it cannot be signed with this key", name);
    return good;
}

/* --- Keys -------------------------------------------------------------------------------------------------------- */

struct key {
    struct cli_common common;
    const char *arguments[2];
    size_t count, expected;
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct key *self = state->input;
    switch (key) {
    case ARGP_KEY_ARG:
        if (self->count == self->expected)
            argp_error(state, "unexpected argument: %s", arg);
        self->arguments[self->count++] = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->count < self->expected)
            argp_error(state, self->count == 0 ? "expected the NAME of a key" : "expected a FILE with the key");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static int key_ls(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .doc = "Lists the signing keys. Without any key, lambdas need no signature.\v"
                                            "Example:\n"
                                            "  sluice lambda key ls\n" CLI_EXIT_DOC};
    struct key self = {0};
    struct cli_table table = {.columns = 2};
    char scratch[CLI_NUMBER_BYTES];
    json_t *json = NULL;
    size_t i;
    const json_t *key;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/lambda-keys", "the keys", &json);
    if (code != CLI_OK)
        return code;
    cli_table_cell(&table, "NAME");
    cli_table_cell(&table, "PUBLIC KEY");
    json_array_foreach(json_object_get(json, "keys"), i, key)
    {
        if (self.common.json) {
            cli_print_json(key);
            continue;
        }
        cli_table_cell(&table, cli_member(key, "name", scratch));
        cli_table_cell(&table, cli_member(key, "public_key", scratch));
    }
    if (!self.common.json)
        cli_table_print(&table);
    json_decref(json);
    return CLI_OK;
}

static int change(struct key *self, const char *method, const char *body, const char *done)
{
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "/v1/lambda-keys/"));
    cli_encode(&path, self->arguments[0], true);
    struct http_request request = {
        .method = method, .path = cli_text(&path), .what = self->arguments[0], .repeatable = true};
    if (body != NULL)
        http_add_json(&self->common, &request, body);
    int code = http_do(&self->common, &request, self->arguments[0], done);
    bytes_free(&path);
    return code;
}

static int key_add(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME FILE",
                                     .doc = "Adds the public key in FILE as a signing key. Once it has a key, the "
                                            "cluster accepts only signed lambdas.\v"
                                            "Existing lambdas must already be signed with the first key that you add.\n"
                                            "Examples:\n"
                                            "  openssl genpkey -algorithm ed25519 -out release.key\n"
                                            "  openssl pkey -in release.key -pubout -out release.pub\n"
                                            "  sluice lambda key add release release.pub\n" CLI_EXIT_DOC};
    struct key self = {.expected = 2};
    struct bytes file = {0};
    cli_parse(&argp, argc, argv, &self);
    if (!cli_read_file(&self.common, self.arguments[1], &file))
        return CLI_ERROR;
    /* A private one must not leave this machine. */
    if (strstr(cli_text(&file), "PRIVATE KEY") != NULL) {
        cli_complain(&self.common, "%s holds a private key; write the public one with: openssl pkey -in %s -pubout",
                     self.arguments[1], self.arguments[1]);
        bytes_free(&file);
        return CLI_ERROR;
    }
    json_t *document = json_pack("{s:s}", "public_key", cli_text(&file));
    bytes_free(&file);
    if (document == NULL) {
        cli_complain(&self.common, "%s: expected a public key in PEM", self.arguments[1]);
        return CLI_ERROR;
    }
    char *body = cli_must(json_dumps(document, JSON_COMPACT));
    int code = change(&self, "PUT", body, "may sign lambdas");
    json_decref(document);
    free(body);
    return code;
}

static int key_rm(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Removes a signing key. First sign its lambdas with another key. Removing "
                                            "the last key turns signature checks off.\v"
                                            "Example:\n"
                                            "  sluice lambda key rm release\n" CLI_EXIT_DOC};
    struct key self = {.expected = 1};
    cli_parse(&argp, argc, argv, &self);
    return change(&self, "DELETE", NULL, "removed");
}

int cli_lambda_key(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"ls", "list the keys", key_ls},
        {"add", "add a key", key_add},
        {"rm", "remove a key", key_rm},
        {0},
    };
    return cli_dispatch("sluice lambda key", "Signing keys determine which lambdas the store accepts.\n", commands,
                        argc, argv);
}
