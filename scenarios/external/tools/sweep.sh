#!/bin/sh
# Sweeps one tool, which must be in PATH: `sweep.sh NAME [OPTIONS OF exec]`. Run it in a copy of this folder.
name=$1; shift
# A check of a command that turns one state of a file into another. Only the new one is right after a success.
either() { echo "{ $1; } || { [ -z \"\$STORMGLASS_SUCCEEDED\" ] && $2; }"; }
sweep() { exec stormglass exec --faults "$@"; }
text='seq 3000 >a; cp a copy'
case $name in
zodb-pack) sweep "$@" --setup 'python zodb.py init' --check 'python zodb.py check' -- python zodb.py pack ;;
zodb-blob) sweep "$@" --setup 'python zodb.py init-blob' --check 'python zodb.py check-blob' -- python zodb.py append-blob ;;
jj) sweep "$@" --env JJ_USER=user --env JJ_EMAIL=user@example.com \
    --setup 'jj git init r && cd r && echo 1 >a && jj commit -m first && echo 2 >a' \
    --check 'cd r && { jj status || jj workspace update-stale; } && jj log -r "all()" --git | grep -q first' \
    -- jj -R r commit -m second ;;
git) sweep "$@" --repair 'find r/.git -name "*.lock" -delete' \
    --setup 'git init -q r && cd r && git config user.name user && git config user.email user@example.com &&
        git config core.fsync all && echo 1 >a && git add a && git commit -qm first && echo 2 >a' \
    --check "cd r && git fsck && git status && { $(either 'git show HEAD:a | grep -q 2' 'git show HEAD:a | grep -q 1'); }" \
    -- git -C r commit -qam second ;;
sqlite) sweep "$@" --setup "sqlite3 db 'create table t(k primary key, v); insert into t values (1, 9), (2, 0)'" \
    --check "sqlite3 db 'pragma integrity_check; select sum(v), min(v) > 0 from t' | xargs >/dev/shm/got &&
        { $(either 'grep -x "ok 9|1" /dev/shm/got' 'grep -x "ok 9|0" /dev/shm/got'); }" \
    -- sqlite3 db 'pragma synchronous = EXTRA; begin; update t set v = v - 1 where k = 1; update t set v = v + 1 where k = 2; commit' ;;
gzip) sweep "$@" --setup "$text" --check 'cmp a copy || gzip -dc a.gz | cmp - copy' -- gzip -f a ;;
xz) sweep "$@" --setup "$text" --check 'cmp a copy || xz -dc a.xz | cmp - copy' -- xz -f a ;;
sed) sweep "$@" --setup "$text" --check 'test $(wc -l <a) = 3000' -- sed -i s/1/x/ a ;;
perl) sweep "$@" --setup "$text" --check 'test $(wc -l <a) = 3000' -- perl -pi -e s/1/x/ a ;;
dpkg-divert) sweep "$@" --setup 'mkdir d && dpkg-divert --admindir d --local --no-rename --add /one' \
    --check 'dpkg-divert --admindir d --list | grep /one' -- dpkg-divert --admindir d --local --no-rename --add /two ;;
*) echo "there is no sweep of $name" >&2; exit 64 ;;
esac
