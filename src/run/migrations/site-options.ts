/**
 * Returns the options of a directory without site.json. Release 0.6.0 stored none, but an organizer's last announcement
 * names its relays.
 * @param enrolment the directory's enrolment. Only an organizer's has no addresses.
 */
export function formerOptions(
  enrolment: { addresses: readonly string[] } | undefined,
  announcedRelays: string[] = [],
): { bootstrap?: string[] } {
  return enrolment?.addresses.length === 0 && announcedRelays.length > 0 ? { bootstrap: announcedRelays } : {}
}
