"""Objects in SeaweedFS, which checks signatures and session tokens. They are read back with boto3."""

import base64
import contextlib
import json
import re
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError
from processes import wait_for
from servers import free_ports, running_server

from distributor import Distributor, Json

BUCKET = "lake"
KEYS = {"access_key": "DRONEDISPATCH", "secret_key": "a/secret+of=the-bucket"}
ROLE = "arn:aws:iam::role/uploader"
ACCOUNTS = {
    "identities": [
        {
            "name": "owner",
            "credentials": [{"accessKey": KEYS["access_key"], "secretKey": KEYS["secret_key"]}],
            "actions": ["Admin"],
        }
    ]
}


def allowing(**statement: object) -> Json:
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow"} | statement]}


ROLES = {
    "sts": {
        "tokenDuration": "1h",
        "maxSessionLength": "12h",
        "issuer": "test",
        "signingKey": base64.b64encode(b"k" * 32).decode(),
    },
    "policies": [{"name": "upload", "document": allowing(Action=["s3:*"], Resource=["*"])}],
    "roles": [
        {
            "roleName": "uploader",
            "roleArn": ROLE,
            "attachedPolicies": ["upload"],
            "trustPolicy": allowing(Principal="*", Action=["sts:AssumeRole"]),
        }
    ],
}


@dataclass(frozen=True)
class Store:
    url: str

    def client(self, service: str) -> Any:
        config = Config(region_name="us-east-1", proxies={}, retries={"total_max_attempts": 1})
        session = boto3.Session(KEYS["access_key"], KEYS["secret_key"])
        return session.client(service, endpoint_url=self.url, config=config)

    def new_folder(self) -> tuple[str, str]:
        """A folder's name, and its endpoint."""
        folder = uuid.uuid4().hex
        return folder, f"{self.url}/{BUCKET}/{folder}"

    def objects(self, folder: str) -> dict[str, tuple[str, bytes]]:
        """The content type and the bytes of each object."""
        s3 = self.client("s3")
        keys = [found["Key"] for found in s3.list_objects_v2(Bucket=BUCKET, Prefix=folder).get("Contents", [])]
        read = {key: s3.get_object(Bucket=BUCKET, Key=key) for key in keys}
        return {key: (found["ContentType"], found["Body"].read()) for key, found in read.items()}


@pytest.fixture(scope="module")
def store(conda_programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    folder = tmp_path_factory.mktemp("seaweedfs")
    (folder / "accounts.json").write_text(json.dumps(ACCOUNTS))
    (folder / "roles.json").write_text(json.dumps(ROLES))
    names = [f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    command = [str(conda_programs / "weed"), "server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false"]
    command += ["-s3", "-s3.config=accounts.json", "-s3.iam.config=roles.json", "-s3.port.iceberg=0"]
    command += ["-master.raftHashicorp", "-master.electionTimeout=1s", "-master.volumeSizeLimitMB=16", "-volume.max=32"]
    command += ["-volume.minFreeSpace=0", *(f"-{name}={port}" for name, port in ports.items())]
    with running_server(command, folder, ports["s3.port"]) as address:
        started = Store(f"http://{address}")
        s3 = started.client("s3")
        s3.create_bucket(Bucket=BUCKET)

        def takes_objects() -> bool:
            with contextlib.suppress(ClientError):
                return bool(s3.put_object(Bucket=BUCKET, Key="ready", Body=b"x"))
            return False

        wait_for("the volume server has joined", takes_objects)
        yield started


def test_a_file_arrives_byte_for_byte(distributor: Distributor, store: Store) -> None:
    folder, endpoint = store.new_folder()
    distributor.register("lake", "S3", endpoint, events=["GENERATED_REPORT"], **KEYS)
    content, name = bytes(range(256)) * 1000, "Forlì 50% + #1?.pdf"
    file = {"file_name": name, "content_base64": base64.encodebytes(content).decode()}
    accepted = distributor.post("/reporting/files", file)
    assert distributor.ended(f"/distribution/{accepted['report_id']}")["status"] == "completed"
    [(key, stored)] = store.objects(folder).items()
    assert re.fullmatch(rf"{folder}/\d{{4}}/\d\d/\d\d/{accepted['delivery_ids'][0]}-{re.escape(name)}", key)
    assert stored == ("application/pdf", content)


def test_a_wrong_key_is_rejected(distributor: Distributor, store: Store) -> None:
    folder, endpoint = store.new_folder()
    distributor.register("lake", "S3", endpoint, **KEYS | {"secret_key": "wrong"})
    attempt = distributor.first_attempt(distributor.submit("lake", 1))
    assert (attempt["response_status"], store.objects(folder)) == (403, {})
    assert "SignatureDoesNotMatch" in attempt["response_body"]


def test_temporary_keys_work_only_with_their_session_token(distributor: Distributor, store: Store) -> None:
    folder, endpoint = store.new_folder()
    issued = store.client("sts").assume_role(RoleArn=ROLE, RoleSessionName="test")["Credentials"]
    keys = {"access_key": issued["AccessKeyId"], "secret_key": issued["SecretAccessKey"]}
    token = issued["SessionToken"]
    distributor.register("without", "S3", endpoint, **keys)
    distributor.register("damaged", "S3", endpoint, session_token=token[:-8], **keys)
    for name in ("without", "damaged"):
        attempt = distributor.first_attempt(distributor.submit(name, 1))
        assert attempt["response_status"] in (400, 403)
        assert token[:40] not in json.dumps(attempt)

    lake = distributor.register("lake", "S3", endpoint, session_token=token, **keys)
    assert distributor.get(lake)["configuration"]["session_token"] == "********"
    distributor.call("PATCH", lake, {"configuration": {"region": "us-east-1"}})
    assert distributor.ended(distributor.submit("lake", 2))["status"] == "completed"
    # Lasting keys have no token, so the stored one must go.
    distributor.call("PATCH", lake, {"configuration": KEYS})
    assert distributor.ended(distributor.submit("lake", 3))["status"] == "completed"
    assert sorted(json.loads(body)["data"] for _, body in store.objects(folder).values()) == [2, 3]
