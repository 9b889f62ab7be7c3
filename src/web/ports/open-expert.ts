// A page refuses runs with a base before it opens a trainer, so it need not load the code of their experts.

export const withExpertRank = <Config>(config: Config): Config => config

export const openExpert = (): undefined => undefined
