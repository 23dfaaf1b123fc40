"""Enough of the Kubernetes API for the `lookup` of a Helm template."""

import contextlib
import http.server
import json
import os
import threading
from typing import Any, Iterator

from .process import temporary_directory

_KINDS = {
    "v1": ["ConfigMap", "PersistentVolumeClaim", "Pod", "Secret", "Service"],
    "apps/v1": ["StatefulSet"],
    "policy/v1": ["PodDisruptionBudget"],
}


def _documents(objects: list[dict[str, Any]], namespace: str) -> dict[str, Any]:
    """By their paths."""
    groups = [{"name": version[:-3], "versions": [{"groupVersion": version, "version": "v1"}]} for version in _KINDS if version != "v1"]
    documents: dict[str, Any] = {
        "/version": {"major": "1", "minor": "33", "gitVersion": "v1.33.0"},
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
        "/apis": {"kind": "APIGroupList", "groups": groups},
    }
    for version, kinds in _KINDS.items():
        root = "/api/v1" if version == "v1" else f"/apis/{version}"
        resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True, "verbs": ["get", "list"]} for kind in kinds]
        documents[root] = {"kind": "APIResourceList", "groupVersion": version, "resources": resources}
        for kind in kinds:
            path = f"{root}/namespaces/{namespace}/{kind.lower()}s"
            items = [{"apiVersion": version, **item} for item in objects if item["kind"] == kind]
            documents[path] = {"apiVersion": version, "kind": f"{kind}List", "items": items}
            documents.update({f"{path}/{item['metadata']['name']}": item for item in items})
    return documents


@contextlib.contextmanager
def api_with(objects: list[dict[str, Any]], namespace: str) -> Iterator[str]:
    """Yields the path of a kubeconfig."""
    documents = _documents(objects, namespace)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            document = documents.get(self.path.partition("?")[0])
            self.send_response(200 if document else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            missing = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404}
            self.wfile.write(json.dumps(document or missing).encode())

        def log_message(self, *_: Any) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        path = os.path.join(temporary_directory(), "kubeconfig")
        cluster = {"name": "test", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
        with open(path, "w") as file:
            json.dump(
                {"clusters": [cluster], "contexts": [{"name": "test", "context": {"cluster": "test"}}], "current-context": "test"}, file
            )
        try:
            yield path
        finally:
            server.shutdown()
