//! Real files. Tokio's file serves the stream, and a second handle to the same file serves the reads and
//! writes at an offset, which tokio does not have.

#[cfg(windows)]
use super::windows::FileExt;
use crate::model::disk::OpenOptions;
use std::fs;
use std::io;
#[cfg(unix)]
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use tokio::io::AsyncWriteExt;

#[derive(Debug)]
pub(super) struct RealFile {
    /// Locked only by operations that take `&self`.
    pub(super) stream: tokio::sync::Mutex<tokio::fs::File>,
    positioned: Arc<fs::File>,
    /// Held while an append determines the end of the file and writes there.
    appending: tokio::sync::Mutex<()>,
}

impl RealFile {
    pub(super) async fn open(path: &Path, options: &OpenOptions) -> io::Result<RealFile> {
        let stream = options.to_tokio().open(path).await?;
        let positioned = if cfg!(windows) {
            // There, an access at an offset moves the position, which a clone would share with the stream.
            options.to_tokio().create(false).create_new(false).truncate(false).open(path).await?
        } else {
            stream.try_clone().await?
        };
        let positioned = Arc::new(positioned.into_std().await);
        let stream = tokio::sync::Mutex::new(stream);
        Ok(RealFile { stream, positioned, appending: tokio::sync::Mutex::new(()) })
    }

    /// Waits for the unfinished write and returns its error. Tokio's `sync_all`, `sync_data` and `set_len`
    /// keep such an error for the next write, so a program would wrongly consider the data durable.
    pub(super) async fn flushed(&self) -> io::Result<tokio::sync::MutexGuard<'_, tokio::fs::File>> {
        let mut stream = self.stream.lock().await;
        stream.flush().await?;
        Ok(stream)
    }

    pub(super) async fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut read = vec![0; buffer.len()];
        let (count, read) = self
            .blocking(move |file| {
                let count = file.read_at(&mut read, offset)?;
                Ok((count, read))
            })
            .await?;
        buffer[..count].copy_from_slice(&read[..count]);
        Ok(count)
    }

    pub(super) async fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        let data = data.to_vec();
        self.blocking(move |file| file.write_at(&data, offset)).await
    }

    pub(super) async fn write_all_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let data = data.to_vec();
        self.blocking(move |file| file.write_all_at(&data, offset)).await
    }

    pub(super) async fn append(&self, data: &[u8]) -> io::Result<u64> {
        let _alone = self.appending.lock().await;
        let data = data.to_vec();
        self.blocking(move |file| {
            let end = file.metadata()?.len();
            file.write_all_at(&data, end)?;
            Ok(end)
        })
        .await
    }

    async fn blocking<T: Send + 'static>(
        &self,
        act: impl FnOnce(&fs::File) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let file = Arc::clone(&self.positioned);
        blocking(move || act(&file)).await
    }
}

/// Makes the entries of a directory durable.
pub(super) fn sync_dir(path: &Path) -> io::Result<()> {
    #[cfg(unix)]
    let directory = fs::File::open(path)?;
    #[cfg(windows)]
    let directory = super::windows::open_directory(path)?;
    directory.sync_all()
}

/// Runs a blocking operation on tokio's thread pool.
pub(super) async fn blocking<T: Send + 'static>(
    act: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    // Boxed, so that the code of tokio is compiled once per result, not per operation.
    let act: Box<dyn FnOnce() -> io::Result<T> + Send> = Box::new(act);
    tokio::task::spawn_blocking(act).await.map_err(io::Error::other)?
}
