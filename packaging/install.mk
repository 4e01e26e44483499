# libsluice.so, the manual pages, and installation. The Makefile includes this file; docs/start/installation.md explains it.

PREFIX ?= /usr/local
LIBDIR ?= $(PREFIX)/lib
SYSCONFDIR ?= $(if $(filter /usr /usr/,$(PREFIX)),/etc,$(PREFIX)/etc)
# Where Debian's Python looks for packages below /usr, /usr/local and ~/.local.
PYTHONDIR ?= $(PREFIX)/lib/$(if $(filter /usr /usr/,$(PREFIX)),python3,$(python))/$(if $(filter /usr /usr/ /usr/local /usr/local/,$(PREFIX)),dist,site)-packages
# Runs the programs of a cross build, whose --help becomes the manual pages.
EMULATOR ?=

version := $(shell scripts/version)

# A new commit compiles one file, and links only the programs that show it.
commit := $(or $(shell SLUICE_COMMIT=$(call quoted,$(SLUICE_COMMIT)) scripts/version --commit),$(error scripts/version --commit failed))
$(call stamp,$(out)/commit,$(commit))
$(out)/commit.o: protocol/commit.c $(out)/commit $(out)/flags | $(out)/libraries-checked
	$(call say,CC,$<)$(CC) $(cflags) -DSLUICE_COMMIT='"$(commit)"' -c -o $@ $<
$(out)/sluice $(out)/sluiced: $(out)/commit.o

# `sluice lambda run` embeds the Python packages.
python_sources := $(sort $(wildcard python/sluice*/*.py python/sluice*/*/*.py))
$(out)/cli/lambda/run.c.o: cli/lambda/run_bootstrap.py $(python_sources)
$(out)/cli/lambda/run.c.o: private CFLAGS += -DPYTHON_SOURCES='"$(python_sources)"'

# --- libsluice.so ----------------------------------------------------------------------------------------------------

# The number rises when a program that was linked against an earlier release could break.
soname := libsluice.so.0
shared_library := $(out)/libsluice.so.$(version)
shared_folders := client core/rdma core/base protocol
public_headers := $(wildcard api/*.h api/*.hpp)
library_headers := $(filter-out api/sluice_lambda.%,$(public_headers))

$(foreach d,$(shared_folders),$(call objects,$(d))): private CFLAGS += $(pic)
$(foreach d,$(shared_folders),$(call objects,$(d))): private CXXFLAGS += $(pic)

# The library exports the functions that its public headers declare, and nothing else.
$(out)/libsluice.symbols: $(library_headers) packaging/install.mk
	$(call say,SYMBOLS,$@)cat $(library_headers) | $(CC) -I. -E -P - | grep -o '\bsluice_[a-z0-9_]*(' | tr -d '(' | \
	sort -u >$@
# client/abi/README.md explains the symbol versions.
$(out)/libsluice.map: client/abi/released.map $(out)/libsluice.symbols
	$(Q){ cat $<; printf 'SLUICE_$(basename $(version)) {\n'; sed 's/.*/    &;/' $(out)/libsluice.symbols | grep -vxFf $< | sed '1i global:'; \
	printf 'local: *;\n};\n'; } >$@
$(shared_library): $(out)/libsluice.map $(foreach d,$(shared_folders),$(call library,$(d)))
	$(call say,LINK,$@)$(CXX) $(mode) $(LDFLAGS) -shared -pthread -o $@ -Wl,-soname,$(soname),-z,defs,--version-script=$< \
	$$(sed 's/^/-Wl,--require-defined=/' $(out)/libsluice.symbols) $(filter %.o %.a,$^) $(as_needed) $(libs)
all: $(if $(filter release lto,$(MODE)),$(shared_library))

# --- Link-time optimization ------------------------------------------------------------------------------------------

# GCC does not see the symbols that top-level assembly defines. Lambdas gain nothing, and are built as users build them.
ifeq ($(MODE),lto)
without_lto := $(out)/cli/lambda/run.c.o $(call objects,$(addprefix lambdas/,$(lambdas)) python/adapter)
$(without_lto): private common += -fno-lto
endif

# --- Manual pages ----------------------------------------------------------------------------------------------------

manual_pages := $(patsubst $(out)/%,$(out)/man/%.1,$(programs))
$(out)/man/%.1: $(out)/% packaging/manual-page
	$(call say,MAN,$@)mkdir -p $(@D); packaging/manual-page $(EMULATOR) $< >$@

# --- Installation ----------------------------------------------------------------------------------------------------

.PHONY: install uninstall deb test-install

# The programs find each other in bin/ and the Python runtime in ../lib/sluice/lambdas, whatever LIBDIR is.
to = $(call quoted,$(DESTDIR)$(1))
program_names := $(notdir $(programs))
unit_files := sluiced.service sluice-gateway.service sluice-site.service sluice-cameras.service
configurations := sluiced.conf gateway.env cameras.conf site/site.yaml
example_files := $(wildcard lambdas/*.md lambdas/*/*.* lambdas/*/*/*.*) \
                 $(filter-out %.pyc %.password examples/gate/backups/% examples/gate/sluice-data/%,$(wildcard examples/*.* examples/*/*.* examples/*/*/*.*))
documents := README.md CHANGELOG.md openapi.yaml $(public_headers) $(wildcard CONTRIBUTING.md deploy/*.md docs/*.* docs/*/*.* docs/*/*/*.* api/proto/*.proto)
python_files := $(patsubst python/%,%,$(wildcard $(foreach f,*.py *.pyi py.typed,python/sluice*/$(f) python/sluice*/*/$(f))))
python_metadata := sluice_store-$(version).dist-info
remove_python = rm -rf $(call to,$(PYTHONDIR))/sluice $(call to,$(PYTHONDIR))/sluice_lambda $(call to,$(PYTHONDIR))/sluice_store-*.dist-info
# $(call fill,TEMPLATE,TARGET)
fill = sed -e 's|@PREFIX@|$(PREFIX)|g; s|@LIBDIR@|$(LIBDIR)|g; s|@SYSCONFDIR@|$(SYSCONFDIR)|g; s|@VERSION@|$(version)|g' \
       $(1) | install -D -m 644 /dev/stdin $(call to,$(2))
check_paths = $(foreach v,PREFIX LIBDIR SYSCONFDIR PYTHONDIR,printf '%s\n' $(call quoted,$($(v))) | grep -qx '/[[:alnum:]/._+~@-]*' || \
              { echo $(call quoted,$(v) must be an absolute path of letters$(comma) digits and /._+~@-; got: $($(v))) >&2; exit 2; };)
comma := ,
# Only a real installation by root changes the system's library cache.
refresh_libraries = $(if $(DESTDIR),,if [ "$$(id -u)" = 0 ]; then PATH="$$PATH:/sbin" ldconfig; fi)

install: $(programs) $(video_program) $(modules) $(shared_library) $(manual_pages) ## install below PREFIX=/usr/local (DESTDIR= stages it)
	@$(check_paths)
	$(call say,INSTALL,$(call to,$(PREFIX)))install -D -m 755 -t $(call to,$(PREFIX)/bin) $(programs) $(video_program)
	$(Q)install -D -m 644 -t $(call to,$(PREFIX)/lib/sluice/lambdas) $(modules)
	$(Q)install -D -m 755 -t $(call to,$(PREFIX)/lib/sluice) scripts/certificates
	$(Q)install -D -m 644 -t $(call to,$(LIBDIR)) $(shared_library)
	$(Q)ln -sf $(notdir $(shared_library)) $(call to,$(LIBDIR)/$(soname))
	$(Q)ln -sf $(soname) $(call to,$(LIBDIR)/libsluice.so)
	$(Q)$(call fill,packaging/sluice.pc.in,$(LIBDIR)/pkgconfig/sluice.pc)
	$(Q)install -d $(call to,$(PREFIX)/include/sluice/api)
	$(Q)set -e; for header in $(notdir $(public_headers)); do \
	    sed 's|^#include "api/|#include "|' api/$$header | install -m 644 /dev/stdin $(call to,$(PREFIX)/include/sluice)/$$header; \
	    ln -sf ../$$header $(call to,$(PREFIX)/include/sluice/api)/$$header; done
	$(Q)$(remove_python)
	$(Q)set -e; for file in $(python_files); do install -D -m 644 python/$$file $(call to,$(PYTHONDIR))/$$file; done
	$(Q)printf 'Metadata-Version: 2.1\nName: sluice-store\nVersion: %s\n' '$(version)' | \
	    install -D -m 644 /dev/stdin $(call to,$(PYTHONDIR)/$(python_metadata)/METADATA)
	$(Q)printf '[fsspec.specs]\nsluice = sluice.fs:SluiceFileSystem\n' | \
	    install -m 644 /dev/stdin $(call to,$(PYTHONDIR)/$(python_metadata)/entry_points.txt)
	$(Q)install -D -m 644 -t $(call to,$(PREFIX)/share/man/man1) $(manual_pages)
	$(Q)set -e; for program in $(program_names); do \
	    install -D -m 644 packaging/completion.bash $(call to,$(PREFIX)/share/bash-completion/completions)/$$program; done
	$(Q)set -e; for unit in $(unit_files); do $(call fill,packaging/$$unit.in,$(PREFIX)/lib/systemd/system)/$$unit; done
	$(Q)install -D -m 644 packaging/sysusers.conf $(call to,$(PREFIX)/lib/sysusers.d/sluice.conf)
	$(Q)install -D -m 644 packaging/sysusers-video.conf $(call to,$(PREFIX)/lib/sysusers.d/sluice-video.conf)
	$(Q)set -e; for file in $(configurations); do [ -e $(call to,$(SYSCONFDIR)/sluice)/$$file ] || \
	    $(call fill,packaging/$$file,$(SYSCONFDIR)/sluice)/$$file; done
	$(Q)set -e; for file in $(documents) $(example_files); do \
	    install -D -m 644 $$file $(call to,$(PREFIX)/share/doc/sluice)/$$file; done
	$(Q)$(refresh_libraries)

uninstall: ## remove what `make install` wrote; data and edited configuration files stay
	@$(check_paths)
	$(call say,REMOVE,$(call to,$(PREFIX)))rm -f $(foreach p,$(program_names) $(notdir $(video_program)),$(call to,$(PREFIX)/bin/$(p)) \
	    $(call to,$(PREFIX)/share/man/man1/$(p).1) $(call to,$(PREFIX)/share/bash-completion/completions/$(p))) \
	    $(foreach f,libsluice.so $(soname) pkgconfig/sluice.pc,$(call to,$(LIBDIR)/$(f))) $(call to,$(LIBDIR)/$(soname)).* \
	    $(foreach f,$(addprefix systemd/system/,$(unit_files)) sysusers.d/sluice.conf sysusers.d/sluice-video.conf,$(call to,$(PREFIX)/lib/$(f)))
	$(Q)rm -rf $(foreach d,lib include share/doc,$(call to,$(PREFIX)/$(d)/sluice))
	$(Q)$(remove_python)
	$(Q)for file in $(configurations); do path=$(call to,$(SYSCONFDIR)/sluice)/$$file; \
	    if sed 's|@SYSCONFDIR@|$(SYSCONFDIR)|g' packaging/$$file | cmp -s - "$$path"; then rm "$$path"; \
	    elif [ -e "$$path" ]; then echo "kept $$path, which was edited"; fi; done
	$(Q)rmdir $(call to,$(SYSCONFDIR)/sluice/site) $(call to,$(SYSCONFDIR)/sluice) 2>/dev/null || true
	$(Q)$(refresh_libraries)

# --- Debian packages -------------------------------------------------------------------------------------------------

DEB_VERSION ?= $(version)
deb_tree := $(out)/deb/sluice

deb: ## build Debian packages in build/deb
	@scripts/deps build package
	@rm -rf $(out)/deb; mkdir -p $(deb_tree); cp -r packaging/debian $(deb_tree)/
	@$(MAKE) --no-print-directory -j$(jobs) MODE=lto install DESTDIR=$(call quoted,$(abspath $(deb_tree))/root) PREFIX=/usr SYSCONFDIR=/etc \
	    LIBDIR=/usr/lib/$$(dpkg-architecture -qDEB_HOST_MULTIARCH)
	@printf 'sluice (%s) unstable; urgency=medium\n\n  * Release %s.\n\n -- %s  %s\n' '$(DEB_VERSION)' '$(version)' \
	    "$$(sed -n 's/^Maintainer: //p' packaging/debian/control)" "$$(date -R $${SOURCE_DATE_EPOCH:+-d @$$SOURCE_DATE_EPOCH})" >$(deb_tree)/debian/changelog
	$(call say,DEB,$(out)/deb)cd $(deb_tree) && env -u MAKEFLAGS -u MAKELEVEL dpkg-buildpackage --build=binary --no-sign >../log 2>&1 || { cat ../log; exit 1; }
	@rm -rf $(deb_tree); ls $(out)/deb/*.deb

test-install: ## install the last commit in clean Debian 12, Debian 13 and arm64 roots (PARTS= picks some; needs root)
	@scripts/deps roots
	@BUILD=$(out) exec tests/install/run $(PARTS)
