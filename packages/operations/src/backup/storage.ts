/** The limit for a file whose size is not known in advance, such as a manifest. */
export const FILE_BYTES_MAX = 128 * 1024 * 1024

/**
 * Where backups are kept: a folder, or a bucket of S3-compatible storage. Files have names such as `folder/file`. Nobody changes
 * the file of a backup.
 */
export interface BackupPlace {
  /** For people, and for commands: `/srv/backups` or `s3://bucket/prefix`. */
  readonly name: string
  /**
   * Writes a file, completely or not at all, and replaces an older one. If it fails or is interrupted, there may be another file
   * in the same folder.
   */
  put(file: string, content: Uint8Array): Promise<void>
  /**
   * @param bytesMax default: {@link FILE_BYTES_MAX}
   * @returns undefined if there is no such file
   * @throws MeridianError CONFIG_INVALID if the file is larger
   */
  get(file: string, bytesMax?: number): Promise<Buffer | undefined>
  /**
   * The names of all files, in any order. A folder that cannot be read is `folder/`.
   *
   * @throws MeridianError CONFIG_INVALID if there is no such folder or bucket
   */
  list(): Promise<readonly string[]>
  /** Does nothing if there is no such file. */
  delete(file: string): Promise<void>
}
