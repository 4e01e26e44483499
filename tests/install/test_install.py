"""`make install` into a staging directory, and what a user does with the result. tests/install/run uses clean roots."""

import os
import re
import shlex
import shutil
import subprocess

import pytest
from harness import BUILD, ROOT, Cluster

PROGRAMS = ["sluice", "sluiced", "sluice-gateway", "fabric-perf"]


def run(*command, status=0, cwd=None, **variables):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "MFLAGS"))}
    done = subprocess.run([str(part) for part in command], cwd=cwd, env={**environment, **variables}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300, check=False)
    assert done.returncode == status, done.stdout
    return done.stdout


@pytest.fixture(scope="module")
def make(tmp_path_factory):
    """Runs make on links to the built files. Make cannot know their flags, and must not rebuild them under other tests."""
    build = tmp_path_factory.mktemp("build")
    built = [*(BUILD / name for name in PROGRAMS), BUILD / "sluice-video", *BUILD.glob("lambdas/*.so"), *BUILD.glob("libsluice.so.*")]
    (build / "lambdas").mkdir()
    for file in built:
        (build / file.relative_to(BUILD)).symlink_to(file.resolve())
    keep = [f"--old-file={build / file.relative_to(BUILD)}" for file in built]
    return lambda *arguments, **more: run("make", "-s", "-C", ROOT, f"BUILD={build}", *keep, *arguments, **more)


@pytest.fixture(scope="module")
def stage(make, tmp_path_factory):
    folder = tmp_path_factory.mktemp("stage")
    make("install", f"DESTDIR={folder}", "PREFIX=/opt/sluice")
    return folder


@pytest.fixture(scope="module")
def prefix(stage):
    return stage / "opt/sluice"


@pytest.fixture(scope="module")
def flags(stage, prefix):
    found = run("pkg-config", "--cflags", "--libs", "sluice", PKG_CONFIG_LIBDIR=f"{prefix}/lib/pkgconfig", PKG_CONFIG_SYSROOT_DIR=str(stage))
    return [*shlex.split(found), f"-Wl,-rpath,{prefix}/lib"]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


def test_every_program_has_the_version_of_the_library(prefix):
    version = run("pkg-config", "--modversion", "sluice", PKG_CONFIG_LIBDIR=f"{prefix}/lib/pkgconfig").strip()
    assert re.fullmatch(r"\d+\.\d+\.\d+", version)
    assert [run(prefix / "bin" / name, "--version") for name in PROGRAMS] == [f"{name} {version}\n" for name in PROGRAMS]


def test_the_programs_load_with_debians_own_cxx_library(prefix):
    """A newer compiler brings its own, which other machines lack."""
    debians = [file for file in run("dpkg-query", "--listfiles", "libstdc++6").split() if re.search(r"/libstdc\+\+\.so\.6\.[\d.]+$", file)]
    for file in [*(prefix / "bin").iterdir(), prefix / "lib/libsluice.so"]:
        assert "not found" not in run("ldd", file, LD_PRELOAD=debians[0])


def test_the_python_package_is_complete_and_has_its_entry_point(prefix):
    (site,) = prefix.glob("lib/python3.*/site-packages")
    assert {file.relative_to(site) for file in site.rglob("*.py")} == {file.relative_to(ROOT / "python") for file in ROOT.glob("python/sluice*/**/*.py")}
    assert run("/usr/bin/python3", "-B", "-c", "import fsspec; print(fsspec.filesystem('sluice').protocol)", PYTHONPATH=str(site)) == "sluice\n"


def test_the_library_exports_its_public_functions_and_nothing_else(prefix):
    library = prefix / "lib/libsluice.so"
    dynamic = run("readelf", "-d", library)
    assert "[libsluice.so.0]" in dynamic and not re.search("rocksdb|grpc|microhttpd|TEXTREL", dynamic)
    exported = set(re.findall(r" [B-Z] (\w+)", run("nm", "-D", "--defined-only", library)))
    headers = "".join(file.read_text() for file in (prefix / "include/sluice").glob("*.h") if "lambda" not in file.name)
    declared = set(re.findall(r"\b(sluice_\w+)\(", re.sub(r"/\*.*?\*/", "", headers, flags=re.S)))
    assert exported == declared
    assert {"sluice_open", "sluice_watch_start", "sluice_connect", "sluice_status_text"} <= exported


def test_the_headers_compile_alone_under_each_of_their_names(prefix, flags, tmp_path):
    names = [file.name for file in (prefix / "include/sluice").glob("*.h")]
    for number, name in enumerate([*names, "api/sluice_lambda.h", "api/sluice.h", "sluice/sluice_blocking.h"]):
        (tmp_path / f"{number}.c").write_text(f'#include "{name}"\nint unused;\n')
    includes = [flag for flag in flags if flag.startswith("-I")]
    run("cc", "-std=c11", "-Wall", "-Wpedantic", "-Werror", "-fsyntax-only", *includes, *tmp_path.glob("*.c"))
    run("c++", "-xc++", "-Wall", "-Werror", "-fsyntax-only", *includes, prefix / "include/sluice/sluice_blocking.h")


def test_the_example_builds_with_pkg_config_and_runs(prefix, flags, cluster, tmp_path):
    source = prefix / "share/doc/sluice/examples/hello.c"
    assert len(source.read_text().splitlines()) <= 20
    assert source.read_text() in (ROOT / "docs/reference/libsluice.md").read_text()
    run("cc", "-Wall", "-Werror", source, *flags, "-o", tmp_path / "hello")
    assert run(tmp_path / "hello", cluster.addresses[1]) == "hello\n"
    assert cluster.http().get("greetings/first").body == b"hello"
    assert "expected 1 to 64 node addresses" in run(tmp_path / "hello", status=1)


@pytest.fixture(scope="module")
def blocking(flags, tmp_path_factory):
    program = tmp_path_factory.mktemp("blocking") / "blocking"
    run("cc", "-g", "-Wall", "-Werror", ROOT / "tests/install/blocking.c", *flags, "-o", program)
    return program


def test_blocking_calls(blocking, cluster):
    run(blocking, cluster.addresses[1])


@pytest.mark.long
def test_blocking_calls_after_a_long_pause_and_without_a_node(blocking):
    with Cluster(nodes=3, fabric="tcp") as cluster:
        nodes = ", ".join(cluster.addresses.values())
        run(blocking, nodes, 8)
    assert "no node answered within 5000 ms" in run(blocking, nodes, status=1)


@pytest.mark.long
@pytest.mark.long
def test_blocking_calls_misuse_no_memory(blocking):
    if shutil.which("valgrind") is None:
        pytest.skip("valgrind is not installed")
    with Cluster(nodes=1, fabric="tcp") as cluster:
        run("valgrind", "-q", "--error-exitcode=9", "--leak-check=full", "--errors-for-leak-kinds=definite", blocking, cluster.addresses[1])


@pytest.mark.parametrize("language", ["c", pytest.param("cpp", marks=pytest.mark.deep), "python"])
def test_a_new_project_builds_tests_and_uploads(prefix, cluster, tmp_path, language):
    name = f"my-{language}.v1"
    (tmp_path / "a folder").mkdir()
    project = tmp_path / "a folder" / name
    run(prefix / "bin/sluice", "lambda", "new", project, "--language", language)
    output = run("make", "test", "upload", cwd=project, PATH="/usr/bin:/bin", SLUICE_URL=f"http://127.0.0.1:{cluster.http_port}")
    assert f"ok    {name}/out/you is 'Hello, world'" in output and "warning" not in output
    assert cluster.http().get(f"{name}/in/you").status == 404, "the project's test used the user's store"
    cluster.http().put(f"{name}/in/cow", b"Berta")
    cluster.wait_for(lambda: cluster.http().get(f"{name}/out/cow").body == b"Hello, Berta", 30, "the lambda does not greet")


@pytest.mark.deep
def test_the_test_of_a_new_project_fails_when_its_lambda_does(prefix, tmp_path):
    run(prefix / "bin/sluice", "lambda", "new", "broken", "--language", "python", cwd=tmp_path)
    source = tmp_path / "broken/broken.py"
    source.write_text(source.read_text().replace('b"Hello, "', '"Hello, "'))
    assert "TypeError" in run("make", "test", cwd=source.parent, status=2)


@pytest.mark.parametrize(("arguments", "status", "cause"), [
    (["taken", "-l", "c"], 1, "File exists"), (["missing/a", "-l", "c"], 1, "No such file"), (["a"], 2, "--language"),
    (["a", "-l", "rust"], 2, "c, cpp or python"), (["a b", "-l", "c"], 2, "characters"), (["-l", "c", "--", "-a"], 2, "dash"),
])
def test_lambda_new_refuses_and_writes_nothing(prefix, tmp_path, arguments, status, cause):
    (tmp_path / "taken").mkdir()
    assert cause in " ".join(run(prefix / "bin/sluice", "lambda", "new", *arguments, cwd=tmp_path, status=status).split())
    assert list(tmp_path.rglob("*")) == [tmp_path / "taken"]


def test_the_manual_pages_describe_every_option_and_command(prefix):
    for command in [[name] for name in PROGRAMS[1:]] + [["sluice", "lambda", "put"], ["sluice", "lambda", "key", "add"], ["sluice", "cluster", "add"], ["sluice", "up"]]:
        page = (prefix / f"share/man/man1/{command[0]}.1").read_text().replace("\\-", "-")
        if command[1:]:
            page = page.split(f'.SS "{" ".join(command)}"')[1].split(".SS ")[0]
        options = set(re.findall(r"\[(--[a-z0-9-]+)", run(prefix / "bin" / command[0], *command[1:], "--usage"), re.M))
        described = set(re.findall(r"--[a-z0-9-]+", " ".join(re.findall(r"^\.TP\n\\fB(-.*)\n[^.\n]", page, re.M))))
        assert options and described | {"--help", "--usage"} == options, command


@pytest.mark.parametrize(("words", "expected"), [
    ("sluice wa", "watch"), ("sluice lambda ne", "new"), ("sluice lambda key ad", "add"), ("sluice lambda put a.so --iso", "--isolation"),
    ("sluice lambda new a --language p", "python"), ("sluice lambda new a --language = p", "python"), ("sluiced --check-c", "--check-config"),
    ("sluice-gateway --htt", "--http"), ("sluiced --relay y", "yes"),
    ("sluice cluster rep", "replace"), ("sluice cluster --js", "--json"), ("sluice nonsense --h", ""), ("sluice put key fi", ""),
])
def test_bash_completion(prefix, words, expected):
    script = 'source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _sluice; echo "${COMPREPLY[*]}"'
    file = prefix / "share/bash-completion/completions" / words.split()[0]
    assert run("bash", "-c", script, file, *words.split(), PATH=f"{prefix}/bin:/usr/bin:/bin").strip() == expected


def test_every_setting_in_the_configuration_files_exists(prefix):
    node = (prefix / "etc/sluice/sluiced.conf").read_text()
    assert "well-formed" in run(prefix / "bin/sluiced", "--config", prefix / "etc/sluice/sluiced.conf", "--check-config")
    gateway = re.findall(r"^#?SLUICE_GATEWAY_(\w+)=", (prefix / "etc/sluice/gateway.env").read_text(), re.M)
    for program, names in ("sluiced", re.findall(r"^#?([a-z-]+) = ", node, re.M)), ("sluice-gateway", gateway):
        known = run(prefix / "bin" / program, "--help")
        assert names and [name for name in names if not re.search(rf"--{name.lower().replace('_', '-')}[=[ ]", known)] == []
    unit = (prefix / "lib/systemd/system/sluiced.service").read_text()
    assert "ExecStart=/opt/sluice/bin/sluiced --config /opt/sluice/etc/sluice/sluiced.conf\n" in unit


def test_the_camera_service_accepts_the_example_in_its_configuration(prefix, tmp_path):
    (tmp_path / "gate.password").write_text("secret")
    example = re.sub(r"(?m)^#(?=\S)", "", (prefix / "etc/sluice/cameras.conf").read_text())
    (tmp_path / "cameras.conf").write_text(example.replace("/opt/sluice/etc/sluice", str(tmp_path)))
    command = re.search("ExecStart=(.*)", (prefix / "lib/systemd/system/sluice-cameras.service").read_text())[1]
    command = command.replace("/opt/sluice/etc/sluice", str(tmp_path)).replace("/opt/sluice", str(prefix))
    assert run(*command.split(), "--check-config") == "cams/gate, with pictures in pictures/gate\n"


def test_the_site_service_accepts_its_file_and_the_examples_in_it(prefix, tmp_path):
    (tmp_path / "gate.password").write_text("secret")
    unit = (prefix / "lib/systemd/system/sluice-site.service").read_text().replace("/opt/sluice", str(prefix))
    folder, command = (re.search(f"{name}=(.*)", unit)[1] for name in ("WorkingDirectory", "ExecStart"))
    program, verb, name = command.removesuffix(" $OPTIONS").split()
    shipped = prefix / folder / name
    assert run(program, verb, shipped, "--check-config") == ""
    (tmp_path / name).write_text(shipped.read_text().replace("\n#  ", "\n  "))
    assert run(program, verb, tmp_path / name, "--check-config") == "camera cams/gate\nmqtt barn\nbackup nightly\n"


@pytest.mark.deep
def test_an_edited_configuration_survives_install_and_uninstall(make, tmp_path):
    where = [f"DESTDIR={tmp_path}/a stage", "PREFIX=/usr"]
    edited = tmp_path / "a stage/etc/sluice/sluiced.conf"
    edited.parent.mkdir(parents=True)
    edited.write_text("id = 7\n")
    make("install", *where)
    assert (tmp_path / "a stage/usr/bin/sluiced").exists()
    assert "kept" in make("uninstall", *where)
    assert [file for file in tmp_path.rglob("*") if not file.is_dir()] == [edited] and edited.read_text() == "id = 7\n"
    assert "PREFIX must be an absolute path" in make("install", f"DESTDIR={tmp_path}/", "PREFIX=relative", status=2)


def test_flags_from_the_command_line_only_add_to_the_build(tmp_path):
    given = {"CFLAGS": "-DC='\"c\"'", "CXXFLAGS": "-DCXX", "CPPFLAGS": "-DCPP", "LDFLAGS": "-Wl,-z,now", "LDLIBS": "-lrt"}
    plain, flagged = ([line.split() for line in run("make", "-n", "V=1", "-C", ROOT, f"BUILD={tmp_path}", "all", "tests", *more).replace("\\\n", "").splitlines()]
                      for more in ([], [f"{name}={value}" for name, value in given.items()]))
    assert [[word for word in line if word not in given.values()] for line in flagged] == [[word for word in line if word != "-Werror"] for line in plain]
    assert all(given["CFLAGS"] in line and "-DCPP" in line for line in flagged if "-c" in line and line[-1].endswith(".c"))
    assert all(given["LDFLAGS"] in line for line in flagged if "-Wl,--as-needed" in line)
