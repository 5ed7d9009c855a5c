from starling._errors import ConfigError as ConfigError
from starling._errors import Error as Error
from starling._errors import RunError as RunError
