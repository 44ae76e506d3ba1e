/** What the drill lose-metadata needs from its temporary machines. A machine has the name of its storage node. */

export interface DiskBackups {
  /** Deletes the meta directories of all machines, which have been killed. */
  destroyMeta(): Promise<void>
  /** Runs `holdfast server --restore` on one machine. */
  restore(machine: string): Promise<{ readonly id: string; readonly file: string; readonly createdMs: number }>
}
