"""Bundles in C and C++: data files, and shared libraries that no other lambda gets."""

import subprocess

import pytest
from bundle_kit import ask, folder, refused, status, works
from harness import ROOT, Empty

LAMBDA = r"""
#include <stdio.h>
#include <string.h>
#include "api/sluice_lambda.h"

__attribute__((weak)) int outer(void);
static const struct sluice_host *host;
static char word[16], prefix[32];

static int run(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    char key[64], text[64];
    snprintf(key, sizeof(key), "out/%s", event->object.key);
    snprintf(text, sizeof(text), "%s %d %s", word, outer ? outer() : 0, prefix);
    return host->put(context, key, text, strlen(text), "text/plain");
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config, void **state)
{
    char path[4200];
    host = given;
    snprintf(path, sizeof(path), "%s/data/word", host->directory);
    FILE *file = fopen(path, "r");
    if (file == NULL || fscanf(file, "%15s", word) != 1 || sscanf(config, "{\"watch\":\"%31[^\"]", prefix) != 1)
        return 1;
    fclose(file);
    return host->watch(host, SLUICE_PREFIX, prefix, run, NULL);
}
"""
CPP_LIBRARY = r"""
#include <stdexcept>
#include <string>

static const std::string mark(20, '!');
std::string shout(const std::string &text) { return text.empty() ? throw std::invalid_argument("silence") : text + mark[19]; }
"""
CPP_LAMBDA = r"""
#include <fstream>
#include "api/sluice_lambda.hpp"

std::string shout(const std::string &text);

SLUICE_LAMBDA(config)
{
    std::string word;
    std::ifstream(sluice::directory() + "/data/word") >> word;
    sluice::on_prefix("cpp/", [word](auto &event, auto &context) {
        try {
            context.put("out/" + event.key(), word + " " + shout(event.text()), "text/plain");
        } catch (const std::invalid_argument &error) {
            context.put("out/" + event.key(), error.what(), "text/plain");
        }
    });
}
"""


@pytest.fixture(scope="module")
def cluster():
    with Empty(nodes=1) as running:
        yield running


def build(path, source, *flags, language="c"):
    path.parent.mkdir(parents=True, exist_ok=True)
    compiler = ["cc"] if language == "c" else ["c++", "-std=c++17", "-fno-gnu-unique"]
    subprocess.run([*compiler, "-shared", "-fPIC", f"-I{ROOT}", "-o", path, f"-x{language}", "-", "-xnone", "-Wl,--no-as-needed", *flags],
                   input=source, text=True, check=True)


def upload(cluster, path, name, *flags):
    return works(cluster, "lambda", "put", path, "--name", name, "--config", f'{{"watch": "{name}/"}}', *flags)


def test_one_shared_object_with_data_runs_in_either_isolation_with_its_own_variables(cluster, tmp_path):
    build(folder(tmp_path, {"data/word": "moo"}) / "count.so", LAMBDA)
    for name, isolation in ("a", "inprocess"), ("b", "inprocess"), ("c", "process"):
        upload(cluster, tmp_path, name, "--isolation", isolation)
    assert [ask(cluster, name) for name in "abc"] == [f"moo 0 {name}/" for name in "abc"]


def test_each_lambda_gets_its_own_version_of_a_library(cluster, tmp_path):
    inner, outer = folder(tmp_path, {"data/word": "moo"}) / "lib/libinner.so.1", tmp_path / "libouter.so"
    for version in 1, 2:
        build(inner, f"int inner(void) {{ return {version}; }}", "-Wl,-soname,libinner.so.1")
        if version == 1:
            build(outer, "int inner(void); int outer(void) { return 10 * inner(); }", inner)
            build(tmp_path / "lambda.so", LAMBDA, f"-L{tmp_path}", "-louter", "-Wl,-rpath,$ORIGIN")
        upload(cluster, tmp_path, f"v{version}")
    assert (ask(cluster, "v1"), ask(cluster, "v2"), status(cluster, "v1")["isolation"]) == ("moo 10 v1/", "moo 20 v2/", "process")
    assert "each other's versions" in refused(cluster, "lambda", "put", tmp_path, "--name", "x", "--isolation", "inprocess")
    inner.unlink()
    assert "libinner.so.1: cannot open shared object file" in refused(cluster, "lambda", "put", tmp_path, "--name", "x")


def test_a_library_that_the_node_would_replace_is_refused(cluster, tmp_path):
    build(tmp_path / "lib/libzstd.so.1", "int outer(void) { return 1; }", "-Wl,-soname,libzstd.so.1")
    build(tmp_path / "lambda.so", LAMBDA, tmp_path / "lib/libzstd.so.1")
    assert "the system's libzstd.so.1 instead of the bundle's" in refused(cluster, "lambda", "put", tmp_path, "--name", "x")


@pytest.mark.deep
def test_a_cpp_lambda_reads_its_data_and_catches_an_exception_of_its_library(cluster, tmp_path):
    library = folder(tmp_path, {"data/word": "moo"}) / "lib/libshout.so.1.2"
    build(library, CPP_LIBRARY, "-Wl,-soname,libshout.so.1", language="c++")
    library.with_name("libshout.so.1").symlink_to(library.name)
    build(tmp_path / "lambda.so", CPP_LAMBDA, library, "-fvisibility=hidden", language="c++")
    upload(cluster, tmp_path, "cpp")
    assert (ask(cluster, "cpp", "hello"), ask(cluster, "cpp", "")) == ("moo hello!", "silence")
