//! The functions of the programs that the nodes have started, and which of them have run. The rounds of a search share it.

use super::symbols::{self, Symbol};
use super::sys::BREAKPOINT;
use crate::process::lock;
use object::read::elf::ElfFile64;
use object::{Object, ObjectSection};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use wildmatch::WildMatch;

/// A start inserts a breakpoint into each function that has not run, which takes some microseconds.
const MAX_ENTRIES: usize = 100_000;

/// Changes which functions count as the store's own. In a pattern, `*` stands for any text.
#[derive(Clone, Debug, Default)]
pub struct Patterns {
    /// Unless this is empty, it takes the place of the store's own functions.
    pub only: Vec<String>,
    pub include: Vec<String>,
    /// These win over `include`.
    pub exclude: Vec<String>,
    /// The only crate that belongs to the store, for a Rust program that does more than serve it.
    pub only_crate: Option<&'static str>,
}

pub struct Catalog {
    patterns: Patterns,
    /// Each program in the order of its first start, or why it cannot be traced.
    programs: Mutex<Vec<(FileId, Loaded)>>,
    /// Why this machine cannot trace any program.
    refusal: Mutex<Option<String>>,
}

/// The device and the inode.
type FileId = (u64, u64);
type Loaded = Result<Arc<Program>, String>;

pub(super) struct Program {
    pub entry_point: u64,
    pub functions: Vec<Function>,
    /// Sorted by address. A generic function has one for each of its instances.
    pub entries: Vec<Entry>,
    /// The number of functions in each module that is not included.
    untraced: BTreeMap<String, usize>,
}

pub(super) struct Function {
    pub name: String,
    package: String,
    pub location: Option<String>,
    is_listed: bool,
    has_run: AtomicBool,
}

pub(super) struct Entry {
    pub address: u64,
    pub function: usize,
    /// The code that a breakpoint replaces.
    pub original: [u8; BREAKPOINT.0.len()],
}

/// Returns the Go module, the Rust crate or the C++ namespace of a function, unless it comes with the language.
fn module(function: &str) -> Option<String> {
    const STANDARD: [&str; 5] = ["std", "core", "alloc", "golang.org", "google.golang.org"];
    let is_in_path = |c: char| c.is_alphanumeric() || "_-./".contains(c);
    let path = function
        .trim_start_matches('<')
        .split(|c| !is_in_path(c))
        .next()?;
    let parts = Vec::from_iter(path.split('/'));
    let module = match parts[..] {
        [root, ..] if STANDARD.contains(&root) => return None,
        [root] if root.len() > 1 && function.contains("::") => root.to_owned(),
        ["github.com", owner, name, ..] => {
            format!("github.com/{owner}/{}", name.split('.').next()?)
        }
        [host, name, ..] if host.contains('.') => format!("{host}/{}", name.split('.').next()?),
        _ => return None,
    };
    Some(module)
}

impl Function {
    pub fn has_run(&self) -> bool {
        self.has_run.load(Ordering::Relaxed)
    }

    pub fn mark_as_run(&self) {
        self.has_run.store(true, Ordering::Relaxed);
    }
}

impl Catalog {
    pub fn new(patterns: Patterns) -> Self {
        Self {
            patterns,
            programs: Mutex::default(),
            refusal: Mutex::default(),
        }
    }

    /// Returns why no function is traced, if that is so.
    pub fn why_empty(&self) -> Option<String> {
        self.refusal().or_else(|| match self.first_program() {
            Some(_) => None,
            None => lock(&self.programs).last()?.1.clone().err(),
        })
    }

    /// Returns the names of the functions that have run.
    pub fn reached(&self) -> Vec<String> {
        let program = self.first_program();
        let functions = program.iter().flat_map(|program| &program.functions);
        let reached = functions.filter(|function| function.has_run());
        reached.map(|function| function.name.clone()).collect()
    }

    /// Returns whether each function has run, by package and name. It leaves out closures, and the Go functions that are inlined
    /// somewhere, since those run without passing their entry.
    pub fn coverage(&self) -> BTreeMap<String, BTreeMap<String, bool>> {
        let (program, mut packages) = (self.first_program(), BTreeMap::<_, BTreeMap<_, _>>::new());
        for function in program.iter().flat_map(|program| &program.functions) {
            if function.is_listed {
                let functions = packages.entry(function.package.clone()).or_default();
                functions.insert(function.name.clone(), function.has_run());
            }
        }
        packages
    }

    /// Returns the number of functions in each module that is not traced, apart from the language's own.
    pub fn untraced(&self) -> BTreeMap<String, usize> {
        self.first_program()
            .map(|program| program.untraced.clone())
            .unwrap_or_default()
    }

    /// Returns the program of the release under test. An upgrade starts another one later.
    fn first_program(&self) -> Option<Arc<Program>> {
        lock(&self.programs)
            .iter()
            .find_map(|(_, loaded)| loaded.clone().ok())
    }

    /// Records that a process which ran `replaced` has called exec. Unless it has only started itself again, that program is a
    /// launcher, such as `gosu`, and its functions are not the store's.
    pub(super) fn record_exec(&self, replaced: &Arc<Program>, process: i32) {
        let Ok(next) = fs::metadata(format!("/proc/{process}/exe")) else {
            return;
        };
        for (id, loaded) in lock(&self.programs).iter_mut() {
            if *id != (next.dev(), next.ino())
                && loaded
                    .as_ref()
                    .is_ok_and(|program| Arc::ptr_eq(program, replaced))
            {
                *loaded = Err("the server only starts another program".into());
            }
        }
    }

    pub(super) fn refuse(&self, why: String) {
        *lock(&self.refusal) = Some(why);
    }

    pub(super) fn refusal(&self) -> Option<String> {
        lock(&self.refusal).clone()
    }

    pub(super) fn program_of(&self, process: i32) -> Option<Arc<Program>> {
        let link = format!("/proc/{process}/exe");
        let (metadata, path) = (fs::metadata(&link).ok()?, fs::read_link(&link).ok()?);
        let (id, programs) = ((metadata.dev(), metadata.ino()), &mut *lock(&self.programs));
        if let Some((_, loaded)) = programs.iter().find(|(other, _)| *other == id) {
            return loaded.clone().ok();
        }
        let name = path.file_name()?.to_string_lossy();
        let is_shakedown =
            fs::metadata("/proc/self/exe").is_ok_and(|own| (own.dev(), own.ino()) == id);
        let loaded = match symbols::why_not_native(&name) {
            Some(why) => Err(why.to_owned()),
            None if is_shakedown && self.patterns.only_crate.is_none() => {
                Err("only relays the requests to the store".into())
            }
            // If the process has just been killed, the next start reads the file.
            None => self.load(&fs::read(&link).ok()?),
        };
        programs.push((id, loaded.clone().map_err(|why| format!("`{name}` {why}"))));
        loaded.ok()
    }

    fn load(&self, bytes: &[u8]) -> Loaded {
        let file = ElfFile64::parse(bytes).map_err(|_| "is not a 64-bit ELF program")?;
        let compile =
            |patterns: &[String]| Vec::from_iter(patterns.iter().map(|each| WildMatch::new(each)));
        let (include, exclude) = (
            compile(&self.patterns.include),
            compile(&self.patterns.exclude),
        );
        let matches =
            |patterns: &[WildMatch], name: &str| patterns.iter().any(|each| each.matches(name));
        let only = compile(&self.patterns.only);
        let untraced = RefCell::new(BTreeMap::new());
        let is_selected = |name: &str, is_own: bool| {
            let is_own = if only.is_empty() {
                is_own
            } else {
                matches(&only, name)
            };
            let is_included = is_own || matches(&include, name);
            if !is_included && let Some(module) = module(name) {
                *untraced.borrow_mut().entry(module).or_default() += 1;
            }
            is_included && !matches(&exclude, name)
        };
        let text = file
            .section_by_name(".text")
            .ok_or("has no section .text")?;
        let (mut functions, mut entries, mut by_name) = (Vec::new(), Vec::new(), BTreeMap::new());
        for Symbol {
            name,
            package,
            address,
            location,
            is_listed,
        } in symbols::read(&file, self.patterns.only_crate, &is_selected)?
        {
            let code = text
                .data_range(address, BREAKPOINT.0.len() as u64)
                .ok()
                .flatten();
            let original = code.and_then(|code| code.try_into().ok());
            // A trap of the program's own could not be told from a breakpoint.
            let Some(original) = original.filter(|code| *code != BREAKPOINT.0) else {
                continue;
            };
            let function = *by_name.entry(name.clone()).or_insert_with(|| {
                functions.push(Function {
                    name,
                    package,
                    location,
                    is_listed,
                    has_run: false.into(),
                });
                functions.len() - 1
            });
            entries.push(Entry {
                address,
                function,
                original,
            });
        }
        entries.sort_by_key(|entry| entry.address);
        entries.dedup_by(|alias, first| {
            // The linker folds functions with the same code, and only one of them can be seen to run.
            let is_folded = alias.address == first.address;
            functions[alias.function].is_listed &= !is_folded || alias.function == first.function;
            is_folded
        });
        match entries.len() {
            0 => Err(
                "has no function that is known to be its own. Name them under `functions.include`"
                    .into(),
            ),
            1..=MAX_ENTRIES => Ok(Arc::new(Program {
                entry_point: file.entry(),
                untraced: untraced.take(),
                functions,
                entries,
            })),
            count => Err(format!(
                "has {count} functions, and the limit is {MAX_ENTRIES}. Name some under `functions.exclude`"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_module_is_named_unless_it_comes_with_the_language() {
        for (function, expected) in [
            (
                "github.com/hashicorp/raft.(*Raft).run",
                Some("github.com/hashicorp/raft"),
            ),
            ("go.etcd.io/raft/v3.step", Some("go.etcd.io/raft")),
            ("<openraft::Raft as core::Drop>::drop", Some("openraft")),
            ("net/http.Serve", None),
            ("runtime.main", None),
            ("std::fs::read", None),
        ] {
            assert_eq!(super::module(function).as_deref(), expected);
        }
    }
}
