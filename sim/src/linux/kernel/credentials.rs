//! The users, groups and capabilities of a process, by the rules of credentials(7) and capabilities(7).

use std::ffi::c_int;

use super::abi::{Ptr, c_struct};
use super::failure::{Result, ensure, errno};
use super::{Caller, Process};

/// The id that leaves one as it is.
const KEEP: u32 = u32::MAX;
const MAX_GROUPS: usize = 65_536;
/// The set of all capabilities, and of those that follow the user for files.
pub(super) const ALL_CAPABILITIES: u64 = (1 << 41) - 1;
const FOR_FILES: u64 = 0x1_0800_021f;

/// The capabilities that the kernel asks for, with their numbers.
#[derive(Clone, Copy)]
pub(crate) enum Capability {
    Chown = 0,
    DacOverride = 1,
    DacReadSearch = 2,
    Fowner = 3,
    Fsetid = 4,
    Kill = 5,
    Setgid = 6,
    Setuid = 7,
    Setpcap = 8,
    NetAdmin = 12,
    IpcOwner = 15,
    SysChroot = 18,
    SysPtrace = 19,
    SysAdmin = 21,
    SysNice = 23,
    SysResource = 24,
    Mknod = 27,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Capabilities {
    pub(crate) effective: u64,
    pub(crate) permitted: u64,
    pub(crate) inheritable: u64,
    pub(crate) bounding: u64,
    pub(crate) ambient: u64,
    /// Whether the permitted ones outlast a change from root to another user.
    pub(super) are_kept: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Id {
    User,
    Group,
}

/// The users of a process, or its groups.
#[derive(Clone, Copy)]
pub(super) struct Ids {
    pub(super) real: u32,
    pub(super) effective: u32,
    pub(super) saved: u32,
    for_files: u32,
}

impl Ids {
    fn all(self) -> [u32; 3] {
        [self.real, self.effective, self.saved]
    }
}

/// The credentials of a process, without its supplementary groups. A linked process is root.
#[derive(Clone, Copy)]
pub(crate) struct Identity {
    /// The effective user and group.
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(super) uids: Ids,
    pub(super) gids: Ids,
    pub(crate) capabilities: Capabilities,
}

impl Default for Identity {
    fn default() -> Identity {
        Identity::of(0)
    }
}

impl Identity {
    pub(super) fn of(user: u32) -> Identity {
        let ids = Ids { real: user, effective: user, saved: user, for_files: user };
        let capabilities = Capabilities {
            effective: 0,
            permitted: 0,
            inheritable: 0,
            bounding: ALL_CAPABILITIES,
            ambient: 0,
            are_kept: false,
        };
        Identity { user, group: user, uids: ids, gids: ids, capabilities }.after_exec()
    }

    /// Returns the real, the effective and the saved user.
    pub(crate) fn users(self) -> [u32; 3] {
        self.uids.all()
    }

    pub(crate) fn groups(self) -> [u32; 3] {
        self.gids.all()
    }

    /// Returns the credentials with which a new program begins. No file has capabilities of its own.
    pub(super) fn after_exec(mut self) -> Identity {
        let sets = &mut self.capabilities;
        let is_root = self.user == 0 || self.uids.real == 0;
        sets.permitted = sets.ambient | if is_root { sets.inheritable | sets.bounding } else { 0 };
        sets.effective = if self.user == 0 { sets.permitted } else { sets.ambient };
        sets.are_kept = false;
        for ids in [&mut self.uids, &mut self.gids] {
            *ids = Ids { saved: ids.effective, for_files: ids.effective, ..*ids };
        }
        self
    }

    /// Sets users or groups. Capabilities come and go with root.
    fn with(mut self, kind: Id, new: Ids) -> Identity {
        if kind == Id::Group {
            return Identity { group: new.effective, gids: new, ..self };
        }
        let (old, sets) = (self.uids, &mut self.capabilities);
        if old.all().contains(&0) && !new.all().contains(&0) {
            sets.ambient = 0;
            if !sets.are_kept {
                (sets.permitted, sets.effective) = (0, 0);
            }
        }
        for (old, new, concerned) in
            [(old.effective, new.effective, ALL_CAPABILITIES), (old.for_files, new.for_files, FOR_FILES)]
        {
            match (old, new) {
                (0, 1..) => sets.effective &= !concerned,
                (1.., 0) => sets.effective |= sets.permitted & concerned,
                _ => {}
            }
        }
        Identity { user: new.effective, uids: new, ..self }
    }
}

impl Process {
    pub(crate) fn fsuid(&self) -> u32 {
        self.identity.get().uids.for_files
    }

    pub(crate) fn fsgid(&self) -> u32 {
        self.identity.get().gids.for_files
    }

    /// Returns the supplementary groups.
    pub(crate) fn groups(&self) -> Vec<u32> {
        self.family.groups.borrow().clone()
    }

    pub(crate) fn is_in_group(&self, group: u32) -> bool {
        group == self.fsgid() || self.family.groups.borrow().contains(&group)
    }

    pub(crate) fn is_capable(&self, capability: Capability) -> bool {
        self.identity.get().capabilities.effective >> capability as u32 & 1 != 0
    }

    /// Sets the user and the groups of a new process in a container.
    pub(crate) fn set_account(&self, account: &crate::model::container::Account) {
        self.identity.set(Identity::of(account.user).with(Id::Group, Identity::of(account.group).gids));
        self.family.groups.replace(account.groups.clone());
    }

    /// Fails unless another process is of the same user, or this one has a capability.
    pub(super) fn check_control(&self, other: &Process, capability: Capability) -> Result<()> {
        ensure(!other.is_stand_in(), libc::EPERM)?;
        let (own, theirs) = (self.identity.get().uids, other.identity.get().uids);
        let is_same_user =
            [own.real, own.effective].iter().any(|id| [theirs.real, theirs.saved].contains(id));
        ensure(is_same_user || self.is_capable(capability), libc::EPERM)
    }

    pub(super) fn set_capabilities(&self, capabilities: Capabilities) {
        self.identity.update(|identity| Identity { capabilities, ..identity });
    }
}

c_struct! {
    pub(super) struct CapabilityHeader { version: u32, pid: c_int }
    /// 32 capabilities of each set.
    pub(super) struct CapabilityWords { effective: u32, permitted: u32, inheritable: u32 }
}

impl Caller<'_> {
    pub(super) fn ids(&self, kind: Id) -> Ids {
        let identity = self.process.identity.get();
        if kind == Id::User { identity.uids } else { identity.gids }
    }

    fn may_take_any(&self, kind: Id) -> bool {
        self.process.is_capable(if kind == Id::User { Capability::Setuid } else { Capability::Setgid })
    }

    pub(super) fn may_take(&self, kind: Id, id: u32) -> bool {
        self.may_take_any(kind) || self.ids(kind).all().contains(&id)
    }

    pub(super) fn getresid(&self, kind: Id, out: [Ptr<u32>; 3]) -> Result<()> {
        out.into_iter().zip(self.ids(kind).all()).try_for_each(|(out, id)| self.memory.put(out, &id))
    }

    pub(super) fn setid(&self, kind: Id, id: u32) -> Result<()> {
        ensure(id != KEEP, libc::EINVAL)?;
        let others = if self.may_take_any(kind) { id } else { KEEP };
        self.setresid(kind, others, id, others)
    }

    pub(super) fn setreid(&self, kind: Id, real: u32, effective: u32) -> Result<()> {
        let old = self.ids(kind);
        ensure([KEEP, old.real, old.effective].contains(&real) || self.may_take_any(kind), libc::EPERM)?;
        let saved = match (real, effective) {
            (KEEP, _) if [KEEP, old.real].contains(&effective) => KEEP,
            (_, KEEP) => old.effective,
            _ => effective,
        };
        self.setresid(kind, real, effective, saved)
    }

    pub(super) fn setresid(&self, kind: Id, real: u32, effective: u32, saved: u32) -> Result<()> {
        let old = self.ids(kind);
        let choose = |new, old| match new {
            KEEP => Ok(old),
            _ => ensure(self.may_take(kind, new), libc::EPERM).map(|()| new),
        };
        let effective = choose(effective, old.effective)?;
        let new = Ids {
            real: choose(real, old.real)?,
            effective,
            saved: choose(saved, old.saved)?,
            for_files: effective,
        };
        if effective != old.effective {
            self.process.family.switches.is_undumpable.set(true);
            self.process.family.death_signal.set(0);
        }
        self.process.identity.update(|identity| identity.with(kind, new));
        Ok(())
    }

    /// Returns the previous id, also if the new one is not allowed.
    pub(super) fn setfsid(&self, kind: Id, id: u32) -> Result {
        let old = self.ids(kind);
        if id != KEEP && self.may_take(kind, id) {
            self.process.identity.update(|identity| identity.with(kind, Ids { for_files: id, ..old }));
        }
        Ok(old.for_files.into())
    }

    pub(super) fn getgroups(&self, room: c_int, out: Ptr<u32>) -> Result {
        let groups = self.process.groups();
        if room != 0 {
            ensure(usize::try_from(room).is_ok_and(|room| room >= groups.len()), libc::EINVAL)?;
            self.memory.put_array(out, &groups)?;
        }
        Ok(groups.len() as i64)
    }

    pub(super) fn setgroups(&self, count: u32, list: Ptr<u32>) -> Result<()> {
        ensure(self.may_take_any(Id::Group), libc::EPERM)?;
        ensure(count as usize <= MAX_GROUPS, libc::EINVAL)?;
        let mut groups = self.memory.get_array(list, count as usize)?;
        groups.sort_unstable();
        self.process.family.groups.replace(groups);
        Ok(())
    }

    /// Returns the number of words that the caller's version has for a set. Tells it the present version if its own is unknown.
    fn capability_words(&self, header: Ptr<CapabilityHeader>) -> Result<usize> {
        const VERSIONS: [u32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];
        let version = self.memory.get(header)?.version;
        if !VERSIONS.contains(&version) {
            return self.memory.put(header.cast(), &VERSIONS[2]).and(errno(libc::EINVAL));
        }
        Ok(if version == VERSIONS[0] { 1 } else { 2 })
    }

    pub(super) fn capget(&self, header: Ptr<CapabilityHeader>, out: Ptr<CapabilityWords>) -> Result<()> {
        let (pid, count) = (self.memory.get(header)?.pid, self.capability_words(header));
        if out.is_null() {
            return Ok(());
        }
        let (count, sets) = (count?, self.process_of(pid)?.identity.get().capabilities);
        let words = [0, 32].map(|shift| {
            let [effective, permitted, inheritable] =
                [sets.effective, sets.permitted, sets.inheritable].map(|set| (set >> shift) as u32);
            CapabilityWords { effective, permitted, inheritable }
        });
        self.memory.put_array(out, &words[..count])
    }

    pub(super) fn capset(&self, header: Ptr<CapabilityHeader>, sets: Ptr<CapabilityWords>) -> Result<()> {
        let words = self.memory.get_array(sets, self.capability_words(header)?)?;
        ensure([0, self.thread.tid].contains(&self.memory.get(header)?.pid), libc::EPERM)?;
        let set = |word: fn(&CapabilityWords) -> u32| {
            words.iter().rev().fold(0, |set, it| set << 32 | u64::from(word(it))) & ALL_CAPABILITIES
        };
        let (effective, permitted, inheritable) =
            (set(|it| it.effective), set(|it| it.permitted), set(|it| it.inheritable));
        let old = self.process.identity.get().capabilities;
        let addable = old.bounding
            & if self.process.is_capable(Capability::Setpcap) { u64::MAX } else { old.permitted };
        let gained =
            permitted & !old.permitted | effective & !permitted | inheritable & !(old.inheritable | addable);
        ensure(gained == 0, libc::EPERM)?;
        let ambient = old.ambient & permitted & inheritable;
        self.process.set_capabilities(Capabilities { effective, permitted, inheritable, ambient, ..old });
        Ok(())
    }
}
