/** Who may get a model, the narrowest audience first. */
export const AUDIENCES = ['nobody', 'invited', 'anyone'] as const

export type SharedWith = (typeof AUDIENCES)[number]

export const isWider = (audience: SharedWith, than: SharedWith | undefined): boolean =>
  than !== undefined && AUDIENCES.indexOf(audience) > AUDIENCES.indexOf(than)

/** Returns the audience of a model that is made of others. One of which nothing is known, such as the Hub's, is public. */
export const narrowest = (...audiences: (SharedWith | undefined)[]): SharedWith =>
  AUDIENCES.find(each => audiences.includes(each)) ?? 'anyone'
