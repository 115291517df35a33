// All groups of a node may share one disk. It is listed once, because a listing for each group would take quadratic time.
import { type ActorSystem, type Disk, type Extension, extension } from '@troupe/core'

/** The names of files by their stem, which ends before the first dot. */
type Listing = Map<string, Set<string>>

const listings: Extension<Map<Disk, Promise<Listing>>> = /* @__PURE__ */ extension('group-files', () => new Map())

/** A view of a disk that lists only the files with one stem. Nothing else may create or remove those while the node runs. */
export function groupDisk(system: ActorSystem, disk: Disk, stem: string): Disk {
  const known = system.extension(listings)
  /** A call that has failed may have had its effect, so the disk is listed again. */
  const orForget = <T>(call: Promise<T>): Promise<T> =>
    call.catch((error: unknown) => {
      known.delete(disk)
      throw error
    })
  const names = async (): Promise<Set<string>> => {
    const listing = await known.getOrInsertComputed(disk, () => orForget(listingOf(disk)))
    return listing.getOrInsert(stem, new Set())
  }
  /** A listing that is in progress may or may not show a change. A later one does. */
  const note = (change: (names: Set<string>) => void): void =>
    void known.get(disk)?.then(
      (listing) => change(listing.getOrInsert(stem, new Set())),
      () => {},
    )
  return {
    list: async () => [...(await names())].sort(),
    async open(name, options) {
      const file = await orForget(disk.open(name, options))
      note((names) => names.add(name))
      return file
    },
    async rename(from, to) {
      await orForget(disk.rename(from, to))
      note((names) => names.add(to).delete(from))
    },
    async remove(name) {
      await orForget(disk.remove(name))
      note((names) => names.delete(name))
    },
    sync: () => disk.sync(),
    ...(disk.lock && { lock: disk.lock.bind(disk) }),
  }
}

async function listingOf(disk: Disk): Promise<Listing> {
  const listing: Listing = new Map()
  for (const name of await disk.list()) listing.getOrInsert(name.split('.', 1)[0]!, new Set()).add(name)
  return listing
}
