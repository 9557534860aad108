"""Reproduces a defect of etcd's elections after a change of members. ../defects/ explains it."""

import json

from etcd_wal import ADDRESSES, Member
from sandbox import Defect, Run, eventually, main, wait_for

ELECTION_MS = 500
# The difference between the two terms is a random walk, which would soon close a smaller gap.
HEAD_START_ELECTIONS = 12
LIMIT_SECONDS = 30


def promoted_learner(run: Run) -> None:
    """A follower misses the commit of a promotion, and restarts before the new voter. The control has pre-votes."""
    n1, n2, learner = members = [Member(run, name) for name in ADDRESSES]
    for member in members:
        member.command += [f"--pre-vote={run.control}".lower(), f"--election-timeout={ELECTION_MS}", "--snapshot-count=10000"]
    for member in (n1, n2):
        member.command.append(f"--initial-cluster=n1=http://{n1.address}:2380,n2=http://{n2.address}:2380")
        member.start()
    wait_for("a leader", n1.accepts_writes)
    status = n1.post("/v3/maintenance/status", "{}")
    leader, follower = (n1, n2) if status["leader"] == status["header"]["member_id"] else (n2, n1)

    def change(action: str, **request: object) -> bool:
        try:
            return bool(leader.post(f"/v3/cluster/member/{action}", json.dumps(request)))
        except OSError:
            return False

    wait_for("n3 to be added", lambda: change("add", peerURLs=[f"http://{learner.address}:2380"], isLearner=True))
    learner_id = next(member["ID"] for member in leader.post("/v3/cluster/member/list", "{}")["members"] if member.get("isLearner"))
    learner.command.append("--initial-cluster-state=existing")
    learner.start()
    wait_for("n3 to catch up", lambda: learner.logged("ready to serve client requests") and follower.accepts_writes())

    # Otherwise the kill has to come before the next commit of the database, within 100 ms.
    follower.stall("pwrite64", path=run.directory / follower.name / "member/snap/db")
    wait_for("the promotion", lambda: change("promote", ID=learner_id))
    follower.kill()
    wait_for("n3 to acknowledge a write", learner.accepts_writes)
    leader.kill()
    learner.kill()

    follower.start()
    wait_for("its elections", lambda: len(follower.logged("is starting a new election")) >= HEAD_START_ELECTIONS)
    learner.start()
    if not eventually(learner.accepts_writes, LIMIT_SECONDS):
        if not (ignored := follower.logged("ignored a MsgVote")):
            raise RuntimeError("there is no leader, for another reason")
        raise Defect(f"{follower.name} and n3 have no leader after {LIMIT_SECONDS} s: {json.loads(ignored[-1])['msg']}")


if __name__ == "__main__":
    main({"promoted-learner": promoted_learner}, "the directory with the program etcd")
