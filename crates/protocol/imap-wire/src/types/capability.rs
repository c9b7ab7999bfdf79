//! Capabilities, which the server advertises and which gate commands.

use crate::encode::number;

/// A capability of the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Capability {
    /// `IMAP4rev1` (RFC 3501)
    Imap4Rev1,
    /// `IMAP4rev2` (RFC 9051)
    Imap4Rev2,
    /// `STARTTLS` (RFC 3501 §6.2.1)
    StartTls,
    /// `LOGINDISABLED` (RFC 3501 §6.2.3)
    LoginDisabled,
    /// `AUTH=` and a mechanism (RFC 3501 §6.1.1)
    Auth(SaslMechanism),
    /// `SASL-IR` (RFC 4959)
    SaslIr,
    /// `LITERAL+` (RFC 7888)
    LiteralPlus,
    /// `LITERAL-` (RFC 7888)
    LiteralMinus,
    /// `IDLE` (RFC 2177)
    Idle,
    /// `NAMESPACE` (RFC 2342)
    Namespace,
    /// `ID` (RFC 2971)
    Id,
    /// `ENABLE` (RFC 5161)
    Enable,
    /// `UNSELECT` (RFC 3691)
    Unselect,
    /// `UIDPLUS` (RFC 4315)
    UidPlus,
    /// `MOVE` (RFC 6851)
    Move,
    /// `CHILDREN` (RFC 3348)
    Children,
    /// `LIST-EXTENDED` (RFC 5258)
    ListExtended,
    /// `LIST-STATUS` (RFC 5819)
    ListStatus,
    /// `SPECIAL-USE` (RFC 6154)
    SpecialUse,
    /// `CREATE-SPECIAL-USE` (RFC 6154)
    CreateSpecialUse,
    /// `XLIST`, Google's forerunner of SPECIAL-USE
    XList,
    /// `ESEARCH` (RFC 4731)
    ESearch,
    /// `SEARCHRES` (RFC 5182)
    SearchRes,
    /// `WITHIN` (RFC 5032)
    Within,
    /// `STATUS=SIZE` (RFC 8438)
    StatusSize,
    /// `CONDSTORE` (RFC 7162)
    CondStore,
    /// `QRESYNC` (RFC 7162)
    QResync,
    /// `QUOTA` (RFC 9208)
    Quota,
    /// `QUOTASET` (RFC 9208)
    QuotaSet,
    /// `QUOTA=RES-STORAGE` (RFC 9208)
    QuotaResStorage,
    /// `QUOTA=RES-MESSAGE` (RFC 9208)
    QuotaResMessage,
    /// `QUOTA=RES-MAILBOX` (RFC 9208)
    QuotaResMailbox,
    /// `APPENDLIMIT` or `APPENDLIMIT=n` (RFC 7889)
    AppendLimit(Option<u32>),
    /// `COMPRESS=DEFLATE` (RFC 4978)
    CompressDeflate,
    /// `UTF8=ACCEPT` (RFC 9755)
    Utf8Accept,
    /// `OBJECTID` (RFC 8474)
    ObjectId,
    /// `MULTIAPPEND` (RFC 3502)
    MultiAppend,
    /// `BINARY` (RFC 3516)
    Binary,
    /// `SORT` (RFC 5256)
    Sort,
    /// `SORT=DISPLAY` (RFC 5957)
    SortDisplay,
    /// `THREAD=ORDEREDSUBJECT` (RFC 5256)
    ThreadOrderedSubject,
    /// `THREAD=REFERENCES` (RFC 5256)
    ThreadReferences,
    /// `THREAD=REFS` (draft-ietf-morg-inthread)
    ThreadRefs,
    /// `ESORT` (RFC 5267)
    ESort,
    /// `CONTEXT=SEARCH` (RFC 5267)
    ContextSearch,
    /// `CONTEXT=SORT` (RFC 5267)
    ContextSort,
    /// `PARTIAL` (RFC 9394)
    Partial,
    /// `MULTISEARCH` (RFC 7377)
    MultiSearch,
    /// `SEARCH=FUZZY` (RFC 6203)
    SearchFuzzy,
    /// `FILTERS` (RFC 5466)
    Filters,
    /// `FILTER=SIEVE` (draft-bosch-imap-filter-sieve)
    FilterSieve,
    /// `IMAPSIEVE=` and the URL of the `ManageSieve` server (RFC 6785 §2.1)
    ImapSieve(&'static str),
    /// `CATENATE` (RFC 4469)
    Catenate,
    /// `URL-PARTIAL` (RFC 5550)
    UrlPartial,
    /// `URLAUTH` (RFC 4467)
    UrlAuth,
    /// `URLAUTH=BINARY` (RFC 5524)
    UrlAuthBinary,
    /// `REPLACE` (RFC 8508)
    Replace,
    /// `SAVEDATE` (RFC 8514)
    SaveDate,
    /// `PREVIEW` (RFC 8970)
    Preview,
    /// `INPROGRESS` (RFC 9585)
    InProgress,
    /// `NOTIFY` (RFC 5465)
    Notify,
    /// `METADATA` (RFC 5464)
    Metadata,
    /// `METADATA-SERVER` (RFC 5464)
    MetadataServer,
    /// `LIST-METADATA` (RFC 9590)
    ListMetadata,
    /// `ACL` (RFC 4314)
    Acl,
    /// `RIGHTS=texk` (RFC 4314 §2.2)
    Rights,
    /// `LIST-MYRIGHTS` (RFC 8440)
    ListMyRights,
    /// `I18NLEVEL=1` (RFC 5255)
    I18NLevel1,
    /// `I18NLEVEL=2` (RFC 5255)
    I18NLevel2,
    /// `LANGUAGE` (RFC 5255)
    Language,
    /// `UIDONLY` (RFC 9586)
    UidOnly,
    /// `UIDBATCHES` (RFC 10022)
    UidBatches,
    /// `UNAUTHENTICATE` (RFC 8437)
    Unauthenticate,
    /// `MESSAGELIMIT=n` (RFC 9738)
    MessageLimit(u32),
    /// `SAVELIMIT=n` (RFC 9738)
    SaveLimit(u32),
}

/// A SASL mechanism that the server announces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SaslMechanism {
    /// `PLAIN` (RFC 4616)
    Plain,
    /// `LOGIN`, an expired draft that Outlook still uses
    Login,
    /// `SCRAM-SHA-256` (RFC 7677)
    ScramSha256,
    /// `SCRAM-SHA-256-PLUS` (RFC 7677)
    ScramSha256Plus,
    /// `EXTERNAL` (RFC 4422 appendix A)
    External,
    /// `OAUTHBEARER` (RFC 7628)
    OAuthBearer,
    /// `XOAUTH2`, Google's forerunner of OAUTHBEARER
    XOAuth2,
}

impl SaslMechanism {
    /// Returns the mechanism's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Login => "LOGIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha256Plus => "SCRAM-SHA-256-PLUS",
            Self::External => "EXTERNAL",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::XOAuth2 => "XOAUTH2",
        }
    }
}

impl Capability {
    /// Appends the capability as CAPABILITY lists it.
    pub fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.name().as_bytes());
        match self {
            Self::Auth(mechanism) => out.extend_from_slice(mechanism.name().as_bytes()),
            Self::AppendLimit(Some(limit)) => {
                out.push(b'=');
                number(out, u64::from(limit));
            }
            Self::ImapSieve(url) => out.extend_from_slice(url.as_bytes()),
            Self::MessageLimit(limit) | Self::SaveLimit(limit) => number(out, u64::from(limit)),
            _ => {}
        }
    }

    /// Returns the name, including the `=` that precedes a variable parameter.
    fn name(self) -> &'static str {
        match self {
            Self::Imap4Rev1 => "IMAP4rev1",
            Self::Imap4Rev2 => "IMAP4rev2",
            Self::StartTls => "STARTTLS",
            Self::LoginDisabled => "LOGINDISABLED",
            Self::Auth(_) => "AUTH=",
            Self::SaslIr => "SASL-IR",
            Self::LiteralPlus => "LITERAL+",
            Self::LiteralMinus => "LITERAL-",
            Self::Idle => "IDLE",
            Self::Namespace => "NAMESPACE",
            Self::Id => "ID",
            Self::Enable => "ENABLE",
            Self::Unselect => "UNSELECT",
            Self::UidPlus => "UIDPLUS",
            Self::Move => "MOVE",
            Self::Children => "CHILDREN",
            Self::ListExtended => "LIST-EXTENDED",
            Self::ListStatus => "LIST-STATUS",
            Self::SpecialUse => "SPECIAL-USE",
            Self::CreateSpecialUse => "CREATE-SPECIAL-USE",
            Self::XList => "XLIST",
            Self::ESearch => "ESEARCH",
            Self::SearchRes => "SEARCHRES",
            Self::Within => "WITHIN",
            Self::StatusSize => "STATUS=SIZE",
            Self::CondStore => "CONDSTORE",
            Self::QResync => "QRESYNC",
            Self::Quota => "QUOTA",
            Self::QuotaSet => "QUOTASET",
            Self::QuotaResStorage => "QUOTA=RES-STORAGE",
            Self::QuotaResMessage => "QUOTA=RES-MESSAGE",
            Self::QuotaResMailbox => "QUOTA=RES-MAILBOX",
            Self::AppendLimit(_) => "APPENDLIMIT",
            Self::CompressDeflate => "COMPRESS=DEFLATE",
            Self::Utf8Accept => "UTF8=ACCEPT",
            Self::ObjectId => "OBJECTID",
            Self::MultiAppend => "MULTIAPPEND",
            Self::Binary => "BINARY",
            Self::Sort => "SORT",
            Self::SortDisplay => "SORT=DISPLAY",
            Self::ThreadOrderedSubject => "THREAD=ORDEREDSUBJECT",
            Self::ThreadReferences => "THREAD=REFERENCES",
            Self::ThreadRefs => "THREAD=REFS",
            Self::ESort => "ESORT",
            Self::ContextSearch => "CONTEXT=SEARCH",
            Self::ContextSort => "CONTEXT=SORT",
            Self::Partial => "PARTIAL",
            Self::MultiSearch => "MULTISEARCH",
            Self::SearchFuzzy => "SEARCH=FUZZY",
            Self::Filters => "FILTERS",
            Self::FilterSieve => "FILTER=SIEVE",
            Self::ImapSieve(_) => "IMAPSIEVE=",
            Self::Catenate => "CATENATE",
            Self::UrlPartial => "URL-PARTIAL",
            Self::UrlAuth => "URLAUTH",
            Self::UrlAuthBinary => "URLAUTH=BINARY",
            Self::Replace => "REPLACE",
            Self::SaveDate => "SAVEDATE",
            Self::Preview => "PREVIEW",
            Self::InProgress => "INPROGRESS",
            Self::Notify => "NOTIFY",
            Self::Metadata => "METADATA",
            Self::MetadataServer => "METADATA-SERVER",
            Self::ListMetadata => "LIST-METADATA",
            Self::Acl => "ACL",
            Self::Rights => "RIGHTS=texk",
            Self::ListMyRights => "LIST-MYRIGHTS",
            Self::I18NLevel1 => "I18NLEVEL=1",
            Self::I18NLevel2 => "I18NLEVEL=2",
            Self::Language => "LANGUAGE",
            Self::UidOnly => "UIDONLY",
            Self::UidBatches => "UIDBATCHES",
            Self::Unauthenticate => "UNAUTHENTICATE",
            Self::MessageLimit(_) => "MESSAGELIMIT=",
            Self::SaveLimit(_) => "SAVELIMIT=",
        }
    }
}
