"""Writes a software bill of materials (SBOM) in the JSON format of CycloneDX 1.5."""

import json
import platform
import re
import time
import urllib.parse

from scripts.packaging.common import dependency_names, project_version, sha256, source_time_s

KEEL_SOURCE = "keel"


def package_url(name, version, architecture, source=None):
    """Returns the package URL, by which scanners look up vulnerabilities."""
    system = platform.freedesktop_os_release()
    qualifiers = {"arch": architecture, "distro": f"{system['ID']}-{system.get('VERSION_ID', 'sid')}"}
    if source:
        qualifiers["upstream"] = source
    vendor = "keel" if source == KEEL_SOURCE else system["ID"]
    quote = urllib.parse.quote
    return f"pkg:deb/{vendor}/{quote(name)}@{quote(version)}?{urllib.parse.urlencode(qualifiers)}"


def describe_package(fields, path=None):
    """Returns the component for a package with these control fields, whose file is `path`."""
    name, version = fields["Package"], fields["Version"]
    source = fields.get("Source", name).split()[0]
    component = {"type": "library", "bom-ref": name, "name": name, "version": version,
                 "purl": package_url(name, version, fields["Architecture"], source)}
    if source == KEEL_SOURCE:
        component["licenses"] = [{"license": {"id": "Apache-2.0"}}]
    if path:
        component["hashes"] = [{"alg": "SHA-256", "content": sha256(path.read_bytes())}]
    return component


def write_sbom(path, kind, packages):
    """`kind` is the CycloneDX type of the whole. `packages` lists pairs of control fields and file."""
    components, needs = {}, {}
    for fields, file in packages:
        name = fields["Package"]
        components[name] = describe_package(fields, file)
        needs[name] = dependency_names(fields)
        for source, version in re.findall(r"(\S+) \(= (\S+)\)", fields.get("Static-Built-Using", "")):
            components[source] = {"type": "library", "bom-ref": source, "name": source, "version": version,
                                  "purl": package_url(source, version, "source")}
            needs[name].append(source)
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(source_time_s())),
                     "component": {"type": kind, "name": "keel", "version": project_version()}},
        "components": [components[name] for name in sorted(components)],
        "dependencies": [{"ref": name, "dependsOn": [each for each in needs[name] if each in components]}
                         for name in sorted(needs)],
    }
    path.write_text(json.dumps(document, indent=2) + "\n")
